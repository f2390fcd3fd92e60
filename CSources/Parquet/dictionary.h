// The distinct values of a column chunk that is being written.
#pragma once

#include "narrow.h"

namespace cyclades {

template <typename T> class Dictionary {
public:
  const T *data() const { return entries.data(); }
  int size() const { return entries.size(); }
  int64_t bytes() const { return size() * sizeof(T) + strings.size() + 2 * slots.size(); }

  // Returns false once the values are so many or so distinct that a dictionary does not pay.
  bool encode(const T *values, int count, int16_t *__restrict codes) {
    // The first probes have no branch, so that their cache misses overlap.
    const int16_t *table = slots.data();
    for (int i = 0, shift = 64 - slot_bits; i < count; i++) {
      codes[i] = table[hash(values[i]) >> shift];
      if (is_string) __builtin_prefetch(data() + std::max<int>(codes[i], 0));
    }
    for (int i = 0; i < count; i++) {
      if (codes[i] >= 0 && is_same(entries[codes[i]], values[i])) [[likely]] continue;
      int16_t &slot = find(values[i]);
      codes[i] = slot >= 0 ? slot : int16_t(size());
      if (slot < 0 && !insert(values[i], slot)) return false;
    }
    seen += count;
    // Of 4096 random draws from a full dictionary, 6% are repeats.
    return seen < 4096 || size() < seen - seen / 32;
  }

private:
  static constexpr bool is_string = std::is_same_v<T, String>;

  static uint64_t hash(const T &value) {
    Bits bits = 0;
    if constexpr (is_string) {
      size_t length = value.text.size();
      bits = length <= 16 ? value.prefix : std::hash<std::string_view>()(value.text);
    } else if constexpr (std::is_floating_point_v<T>) {
      bits = std::bit_cast<uint64_t>(double(value));
    } else {
      bits = value;
    }
    constexpr uint64_t golden = 0x9E3779B97F4A7C15;
    // Fibonacci hashing gives a range of integers hardly any collisions.
    if constexpr (!is_string && !std::is_floating_point_v<T>) {
      if (sizeof(T) <= 8 || value == T(int64_t(value))) return uint64_t(value) * golden;
    }
    bits = Bits(uint64_t(bits) ^ golden) * (uint64_t(bits >> 64) ^ 0xD6E8FEB86659FD93);
    return uint64_t(bits ^ bits >> 64) * golden;
  }

  // By bits, which keeps NaN and the sign of zero.
  static bool is_same(const T &one, const T &other) {
    if constexpr (is_string) {
      return one.prefix == other.prefix && one.text.size() == other.text.size()
        && (one.text.size() <= 16 || one.text == other.text);
    } else {
      return std::memcmp(&one, &other, sizeof one) == 0;
    }
  }

  int16_t &find(const T &value) {
    size_t at = hash(value) >> (64 - slot_bits);
    while (slots[at] >= 0 && !is_same(entries[slots[at]], value)) {
      at = (at + 1) & (slots.size() - 1);
    }
    return slots[at];
  }

  [[gnu::noinline]] bool insert(T value, int16_t &slot) {
    if (size() == INT16_MAX) return false;
    if constexpr (is_string) {
      if (strings.size() + value.text.size() > 1 << 20) return false;
      const uintptr_t before = uintptr_t(strings.data());
      strings.append(value.text);
      value.text = strings.text().substr(strings.size() - value.text.size());
      for (int i = 0, at = 0; uintptr_t(strings.data()) != before && i < size(); i++) {
        entries[i].text = strings.text().substr(at, entries[i].text.size());
        at += int(entries[i].text.size());
      }
    }
    slot = int16_t(size());
    entries.push(value);
    if (size() > std::ssize(slots) / 4) {
      slot_bits++;
      slots.assign(size_t(1) << slot_bits, -1);
      for (int i = 0; i < size(); i++) find(entries[i]) = int16_t(i);
    }
    return true;
  }

  int slot_bits = 12;
  std::vector<int16_t> slots = std::vector<int16_t>(size_t(1) << slot_bits, -1);
  Array<T> entries;
  Bytes strings;
  int64_t seen = 0;
};

} // namespace cyclades
