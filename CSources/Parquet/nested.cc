// Record assembly and shredding: the leaves of a nested column, to and from one string per row.
//
// A value is 0 for null, or 1 and its content. A struct has its members. A list or map has 1 before
// each entry and 0 after the last. A scalar is a zigzag varint, a double, or a length and bytes.
#include "decoder.h"
#include "encoder.h"
#include "text.h"

namespace cyclades {
namespace {

class NestedValue {
public:
  explicit NestedValue(std::string_view bytes) : rest(bytes) {}

  bool flag() { return take(1)[0]; }

  template <typename Body> void scalar(const Field &field, Body body) {
    if (field.layout() == CYC_FLOAT) return body(load<double>(take(8).data()));
    Bits number = varint();
    if (field.layout() == CYC_BYTES) return body(take(size_t(number)));
    body(Exact(number >> 1 ^ -(number & 1)));
  }

private:
  std::string_view take(size_t count) {
    if (count > rest.size()) fail("a nested value does not have the shape of its column");
    return std::exchange(rest, rest.substr(count)).substr(0, count);
  }

  Bits varint() {
    Bits value = 0;
    for (int shift = 0, byte = 128; byte >= 128 && shift < 128; shift += 7) {
      byte = uint8_t(take(1)[0]);
      value |= Bits(byte & 127) << shift;
    }
    return value;
  }

  std::string_view rest;
};

void print_nested(NestedValue &value, const Field &field, Bytes &out) {
  if (!value.flag()) return out.append("null");
  if (field.form == Field::scalar) {
    return value.scalar(field, [&]<typename T>(T scalar) {
      if constexpr (std::is_class_v<T>) append_json(out, scalar, field);
      else append_json(out, scalar, field.type);
    });
  }
  const bool is_struct = field.form == Field::structure;
  out.push(field.form == Field::list ? '[' : '{');
  for (size_t i = 0; is_struct ? i < field.children.size() : value.flag(); i++) {
    if (i > 0) out.push(',');
    if (is_struct) append_json_string(out, field.children[i].name);
    if (field.form == Field::map) {
      const int start = out.size();
      print_nested(value, field.children[0], out);
      if (out[start] != '"') {
        std::string key(out.text().substr(start));
        out.resize(start);
        append_json_string(out, key);
      }
    }
    if (field.form != Field::list) out.push(':');
    print_nested(value, is_struct ? field.children[i] : field.children.back(), out);
  }
  out.push(field.form == Field::list ? ']' : '}');
}

// Steps through the levels of one leaf.
class LeafCursor {
public:
  LeafCursor(parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool)
    : leaf(LeafDecoder::make(group, field, pool)), arena(pool) {}

  bool has_more() {
    if (level < levels) return true;
    level = 0;
    value = 0;
    levels = std::min(leaf->available(), 1024);
    if (levels == 0) return false;
    int count = leaf->decode(levels);
    values = leaf->take(count, count, arena.reset());
    return true;
  }

  bool repeats_at(int16_t depth) { return has_more() && leaf->repetition(level) == depth; }

  int16_t definition() {
    if (!has_more()) fail_short();
    return leaf->definition(level);
  }

  void advance(int16_t expected_definition, int16_t repetition) {
    if (definition() != expected_definition || !repeats_at(repetition)) {
      fail("the levels of its nested values are corrupt");
    }
    level++;
  }

  void append_value(Bytes &out) {
    const int index = value++;
    if (values.layout == CYC_EXACT) {
      Exact number = static_cast<Exact *>(values.values)[index];
      append_varint(out, Bits(number) << 1 ^ Bits(number >> 127));
    } else if (values.layout == CYC_FLOAT) {
      out.append(text_of(static_cast<double *>(values.values) + index, 8));
    } else {
      std::string_view bytes = text_at(values, values.codes ? values.codes[index] : index);
      append_varint(out, bytes.size());
      out.append(bytes);
    }
  }

private:
  std::unique_ptr<LeafDecoder> leaf;
  Arena arena;
  cyc_column values = {};
  int level = 0, levels = 0, value = 0;
};

class NestedDecoder final : public Decoder {
public:
  NestedDecoder(
    parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool, bool json)
    : root(field), as_json(json), row(pool), pending(pool) {
    add_cursors(group, field, pool);
  }

  int available() override {
    return !ends.empty() || std::ranges::any_of(cursors, &LeafCursor::has_more) ? INT32_MAX : 0;
  }

  int prepare(int rows, int64_t bytes) override {
    while (std::ssize(ends) < rows && pending.size() <= bytes) {
      row.resize(0);
      assemble(root, 0);
      if (NestedValue value(row.text()); row[0] != 0) {
        if (as_json) print_nested(value, root, pending);
        else pending.append(row.text());
      }
      ends.push_back(pending.size());
    }
    return std::min(rows, int(ends.size()));
  }

  cyc_column take(int rows, cyc_parquet_memory memory) override {
    const int32_t size = ends[rows - 1];
    auto *offsets = allocate<int32_t>(memory, rows + 1);
    offsets[0] = 0;
    std::copy_n(ends.begin(), rows, offsets + 1);
    cyc_column column = {};
    column.layout = CYC_BYTES;
    column.offsets = offsets;
    column.values = allocate<uint8_t>(memory, size);
    std::copy_n(pending.data(), size, static_cast<uint8_t *>(column.values));
    if (std::adjacent_find(offsets, offsets + rows + 1) != offsets + rows + 1) {
      column.validity = bitmap(memory, rows, [&](int i) { return offsets[i] < offsets[i + 1]; });
    }
    if (as_json) column.literals = allocate_filled<uint8_t>(memory, rows, 1);
    column.has_invalid = !as_json;

    std::shift_left(pending.data(), pending.data() + pending.size(), size);
    pending.resize(pending.size() - size);
    ends.erase(ends.begin(), ends.begin() + rows);
    for (int32_t &end : ends) end -= size;
    return column;
  }

private:
  void add_cursors(parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool) {
    if (field.form == Field::scalar) cursors.emplace_back(group, field, pool);
    for (const Field &child : field.children) add_cursors(group, child, pool);
  }

  void assemble(const Field &field, int16_t repetition) {
    LeafCursor &first = cursors[field.first_leaf - root.first_leaf];
    const int16_t definition = first.definition();
    auto advance = [&] {
      for (int leaf = field.first_leaf; leaf < field.end_leaf; leaf++) {
        cursors[leaf - root.first_leaf].advance(definition, repetition);
      }
    };
    row.push(definition >= field.definition);
    if (definition < field.definition) return advance();
    if (field.form == Field::scalar) {
      first.advance(field.definition, repetition);
      first.append_value(row);
    } else if (field.form == Field::structure) {
      for (const Field &child : field.children) assemble(child, repetition);
    } else {
      bool has_entry = definition > field.definition;
      if (!has_entry) advance();
      for (; has_entry; has_entry = first.repeats_at(repetition)) {
        row.push(1);
        for (const Field &child : field.children) assemble(child, repetition);
        repetition = field.repetition;
      }
      row.push(0);
    }
  }

  const Field &root;
  const bool as_json;
  std::deque<LeafCursor> cursors;
  Bytes row, pending;
  std::vector<int32_t> ends; // of the rows in `pending`, where a null is empty
};

struct Shredder {
  NestedValue value;
  std::deque<LeafBuilder> &leaves;
  int first_leaf;

  void add_levels(const Field &field, int definition, int16_t repetition) {
    for (int leaf = field.first_leaf; leaf < field.end_leaf; leaf++) {
      leaves[leaf - first_leaf].add_levels(int16_t(definition), repetition);
    }
  }

  void add(const Field &field, int16_t repetition) {
    if (!value.flag()) {
      if (field.is_required) fail("its \"" + field.name + "\" is null, which Parquet forbids");
      add_levels(field, field.definition - 1, repetition);
    } else if (field.form == Field::scalar) {
      add_levels(field, field.definition, repetition);
      value.scalar(field, [&](auto scalar) { leaves[field.first_leaf - first_leaf].add(scalar); });
    } else if (field.form == Field::structure) {
      for (const Field &child : field.children) add(child, repetition);
    } else if (!value.flag()) {
      add_levels(field, field.definition, repetition);
    } else {
      do {
        for (const Field &child : field.children) add(child, repetition);
        repetition = field.repetition;
      } while (value.flag());
    }
  }
};

} // namespace

std::unique_ptr<Decoder> make_nested_decoder(
  parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool, bool as_json) {
  return std::make_unique<NestedDecoder>(group, field, pool, as_json);
}

void shred(std::string_view value, const Field &field, std::deque<LeafBuilder> &leaves) {
  Shredder shredder{NestedValue(value), leaves, field.first_leaf};
  if (value.empty()) shredder.add_levels(field, 0, 0);
  else shredder.add(field, 0);
}

} // namespace cyclades
