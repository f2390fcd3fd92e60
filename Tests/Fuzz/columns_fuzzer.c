// Takes a table through the loops of CSources/Columns, and compares their results with plain code.
//
// An input is four bytes of choices, and then cells that each end with a tab. Two cells are a row.
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "CCycladesColumns.h"

// An aggregation emits a pair for each group, and up to one for each row and measure.
enum { CHOICES = 4, RECORDS_MAX = 10 * CYC_BATCH_ROWS };
#define FIELDS(array) ((cyc_fields){array, sizeof array / sizeof *array})

static const uint8_t *choice;
static cyc_batch *batch, *unpacked;
static cyc_pairs pairs;
static cyc_zone *zone;
static cyc_cell cells[2 * CYC_BATCH_ROWS];
static const cyc_cells left = {cells, 2}, right = {cells + 1, 2};

// Swift does the arithmetic beyond 128 bits. A result that needed it is not compared.
static bool was_big;
static void big(uint8_t operation, const char *a, const char *b, char *out) {
  was_big = true;
  strcpy(out, operation == '/' || strlen(a) > strlen(b) ? a : b);
}

// Drops the rows that a loop has left to Swift.
static cyc_column regular(cyc_column column) {
  while (batch->irregular_count > 0) batch->live[batch->irregular[--batch->irregular_count]] = 0;
  return column;
}

// Compares any two rows. Null is the least value.
static uint32_t compare(cyc_column a, uint32_t i, cyc_column b, uint32_t j) {
  const bool has_a = cyc_is_valid(&a, i), has_b = cyc_is_valid(&b, j);
  if (!has_a || !has_b) return has_a == has_b ? CYC_EQUAL : has_a ? CYC_GREATER : CYC_LESS;
  for (int side = 0; side < 2; side++) {
    cyc_column *c = side ? &b : &a;
    const uint32_t row = side ? j : i;
    c->validity = NULL;
    if (c->scales) c->scales += row;
    if (c->codes) c->codes += row;
    else if (c->layout == CYC_BYTES) c->offsets += row;
    else c->values = (uint8_t *)c->values + row * (c->layout == CYC_EXACT ? 16 : 8);
  }
  return cyc_compare_row(&a, &b, 0);
}

static int64_t integer(cyc_column column, uint32_t row) {
  return (int64_t)((__int128 *)column.values)[row];
}

// ---------------------------------------------------------------------------------------------
// Columns of each layout

static cyc_field text_of(cyc_cells from) {
  cyc_column column = cyc_parse_text(batch, from, choice[1] & CYC_EMPTY_IS_NULL);
  if (choice[1] & 8 && !column.validity) {
    static uint64_t dictionaries;
    column.dictionary = ++dictionaries;
    column.entries = batch->count / 2 + 1;
    column.codes = cyc_batch_allocate(batch, 4 * batch->count);
    for (uint32_t row = 0; row < batch->count; row++) column.codes[row] = row % column.entries;
  }
  return (cyc_field){column, .packing = CYC_PACK_BYTES_KEY};
}

static cyc_field numbers_of(cyc_cells from) {
  const cyc_number_format format = {choice[1] & 16 ? ',' : '.', choice[1] & 32, false, '$'};
  cyc_column column = cyc_parse_numbers(batch, from, format);
  while (batch->irregular_count > 0) {
    const uint32_t row = batch->irregular[--batch->irregular_count];
    const cyc_cell cell = from.first[row * from.stride];
    char digits[100] = {0};
    memcpy(digits, cell.bytes, cell.length < 99 ? cell.length : 99);
    if (digits[0] > '0' && digits[strspn(digits, "0123456789")] == 0) {
      cyc_set_number(batch, &column, row, digits);
    }
  }
  return (cyc_field){column, .packing = CYC_PACK_NUMBER_KEY};
}

static cyc_field decimals_of(cyc_cells from) {
  cyc_column column = cyc_to_scale(batch, numbers_of(from).column, choice[2] % 20, choice[1] & 64);
  return (cyc_field){regular(column), .packing = CYC_PACK_EXACT};
}

static cyc_field floats_of(cyc_cells from) {
  cyc_column column = regular(cyc_to_floats(batch, numbers_of(from).column, false, true));
  // What is no number gives its bits.
  for (uint32_t row = 0; row < batch->count; row++) {
    if (cyc_is_valid(&column, row)) continue;
    memcpy((double *)column.values + row, from.first[row * from.stride].bytes, 8);
  }
  column.validity = NULL;
  return (cyc_field){cyc_without_nan(batch, column), .packing = CYC_PACK_FLOAT_KEY};
}

static cyc_field any_of(cyc_cells from, uint8_t kind) {
  cyc_field (*const kinds[])(cyc_cells) = {text_of, numbers_of, decimals_of, floats_of};
  return kinds[kind % 4](from);
}

static cyc_field row_numbers(void) {
  __int128 *values = cyc_batch_allocate(batch, 16 * batch->count);
  for (uint32_t row = 0; row < batch->count; row++) values[row] = row;
  return (cyc_field){{CYC_EXACT, .values = values}, .packing = CYC_PACK_EXACT};
}

// ---------------------------------------------------------------------------------------------
// The shuffle

static uint8_t *block;
static size_t block_length;
static cyc_shuffle_record records[RECORDS_MAX];
static uint32_t ends[CYC_BATCH_ROWS];
static cyc_rows rows = {.ends = ends};

// Sorts the emitted pairs into `block` and `records`, and returns their number.
static uint32_t shuffle(void) {
  uint64_t count = 0, bytes = 0;
  assert(!pairs.is_full && cyc_shuffle_log_arrange(pairs.log, 1, 1, &count, &bytes) == 0);
  free(block);
  block = calloc(bytes + CYC_SHUFFLE_SLACK, 1);
  assert(cyc_shuffle_log_write(pairs.log, 0, count, block, bytes, &block_length) == count);
  cyc_shuffle_log_reset(pairs.log);
  size_t at = 0;
  assert(cyc_shuffle_block_read(block, block_length, &at, 0, records, RECORDS_MAX) == (int)count);
  return (uint32_t)count;
}

static void unpack(cyc_fields fields) {
  cyc_unpack(unpacked, &rows, fields);
  rows.count = 0;
  cyc_bytes_free(&rows.packed);
}

// The selected rows with a key, and in `last` the last of them.
static uint32_t count_equal(cyc_column column, cyc_column keys, uint32_t key, uint32_t *last) {
  uint32_t count = 0;
  for (uint32_t i = 0; i < batch->selected_count; i++) {
    if (compare(column, batch->selected[i], keys, key) != CYC_EQUAL) continue;
    count++;
    *last = batch->selected[i];
  }
  return count;
}

// ---------------------------------------------------------------------------------------------
// The checks

// Keys sort as their values do, values are unpacked unchanged, and the top rows are the first.
static void sort(void) {
  cyc_field key = any_of(left, choice[3]), values[] = {row_numbers(), any_of(right, choice[3] / 4)};
  const cyc_column original = values[1].column;
  if (choice[3] & 16 && values[1].packing != CYC_PACK_EXACT) {
    values[1].packing -= CYC_PACK_FLOAT_KEY - CYC_PACK_FLOAT;
  }
  key.is_descending = choice[3] & 32;
  cyc_batch_select(batch);
  const uint32_t limit = 1u + choice[2];
  cyc_top *top = cyc_top_create(limit);
  cyc_top_add(top, batch, (cyc_fields){&key, 1}, 0, FIELDS(values), 0, &pairs);
  cyc_emit_rows(batch, (cyc_fields){&key, 1}, FIELDS(values), &pairs);

  uint32_t order[CYC_BATCH_ROWS], count = shuffle();
  assert(count == batch->selected_count);
  for (uint32_t done = 0; done < count;) {
    cyc_rows_add(&rows, records + done, count - done);
    unpack(FIELDS(values));
    for (uint32_t i = 0; i < unpacked->count; i++, done++) {
      const uint32_t row = order[done] = (uint32_t)integer(values[0].column, i);
      assert(compare(values[1].column, i, original, row) == CYC_EQUAL);
      const uint32_t wrong = key.is_descending ? CYC_LESS : CYC_GREATER;
      assert(done == 0 || compare(key.column, order[done - 1], key.column, row) != wrong);
    }
  }
  while (cyc_top_emit(top, &pairs)) {}
  cyc_top_destroy(top);
  const uint32_t kept = shuffle();
  assert(kept == (count < limit ? count : limit));
  cyc_rows_add(&rows, records, kept);
  unpack(FIELDS(values));
  for (uint32_t i = 0; i < unpacked->count; i++) assert(integer(values[0].column, i) == order[i]);
}

// Each group has all its rows, and both ways to its least and its greatest value agree.
static void aggregate(void) {
  cyc_field key = any_of(left, choice[3]), input = any_of(right, choice[3] & 4 ? 1 : 2);
  const cyc_field exact = {.packing = CYC_PACK_EXACT}, number = {.packing = CYC_PACK_NUMBER};
  cyc_measure measures[CYC_LAST_KEY + 1];
  cyc_field fields[2 + CYC_LAST_KEY + 1] = {key, exact}, *result = fields + 2;
  for (cyc_function f = CYC_SUM; f <= CYC_LAST_KEY; f++) {
    measures[f] = (cyc_measure){f, input, false, {choice[2] % 101, 2}};
    result[f] = f < CYC_DISTINCT ? number : f == CYC_DISTINCT ? exact : input;
  }
  const cyc_aggregation plan = {{&key, 1}, 1, measures, CYC_LAST_KEY + 1};
  cyc_batch_select(batch);
  // Twice, as two map tasks would.
  cyc_combiner *combiner = cyc_combiner_create(plan);
  const uint32_t tasks = batch->count < CYC_BATCH_ROWS / 2 ? 2 : 1;
  for (uint32_t task = 0; task < tasks; task++) {
    cyc_combiner_add(combiner, batch, &pairs);
    while (cyc_combiner_emit(combiner, &pairs)) {}
  }
  cyc_combiner_destroy(combiner);

  cyc_reducer *reducer = cyc_reducer_create(plan, big);
  uint32_t total = 0;
  for (uint32_t done = 0, count = shuffle(); done < count;) {
    done += cyc_reducer_add(reducer, records + done, count - done, &rows);
    if (done == count) cyc_reducer_finish(reducer, false, &rows);
    unpack(FIELDS(fields));
    const cyc_column least = result[CYC_MIN].column, most = result[CYC_MAX].column;
    for (uint32_t i = 0, row = 0; i < unpacked->count; i++) {
      const uint32_t size = count_equal(key.column, fields[0].column, i, &row);
      total += size;
      assert(size > 0 && integer(fields[1].column, i) == tasks * size);
      assert(integer(result[CYC_DISTINCT].column, i) <= size);
      assert(compare(input.column, row, most, i) != CYC_GREATER);
      assert(compare(least, i, result[CYC_FIRST_KEY].column, i) == CYC_EQUAL);
      assert(compare(most, i, result[CYC_LAST_KEY].column, i) == CYC_EQUAL);
      assert(was_big || compare(result[CYC_PERCENTILE].column, i, least, i) != CYC_LESS);
      assert(was_big || compare(result[CYC_PERCENTILE].column, i, most, i) != CYC_GREATER);
    }
  }
  assert(total == batch->selected_count);
  cyc_reducer_destroy(reducer);
}

// Rows with one match are joined, those with none are dropped, and the rest stay selected.
static void join(void) {
  cyc_field key = any_of(left, choice[3]), value[] = {row_numbers()};
  cyc_field small[] = {any_of(right, choice[3]), {.packing = CYC_PACK_TAG, .tag = CYC_JOIN_RIGHT}};
  cyc_batch_select(batch);
  uint32_t expected[3] = {0};
  for (uint32_t i = 0, last; i < batch->selected_count; i++) {
    const uint32_t matches = count_equal(small[0].column, key.column, batch->selected[i], &last);
    expected[matches < 2 ? matches : 2]++;
  }
  cyc_emit_rows(batch, FIELDS(small), FIELDS(value), &pairs);
  shuffle();
  cyc_join *table = cyc_join_create(block, block_length, false);
  const uint32_t dropped =
    cyc_join_probe(table, batch, (cyc_fields){&key, 1}, FIELDS(value), choice[2], false, &pairs);
  assert(dropped == expected[0] && shuffle() == expected[1]);
  assert(batch->selected_count == expected[2]);
  cyc_join_destroy(table);
}

// Writing a column gives what writing each of its cells does.
static void print(cyc_column values, cyc_type type) {
  const cyc_column column = regular(cyc_print(batch, values, type, zone));
  static const uint8_t prefix[CYC_COLUMN_SLACK];
  const cyc_cell_format format = {",\t"[choice[2] % 3], choice[2] & 4, .prefix = prefix};
  cyc_cell printed[CYC_BATCH_ROWS];
  cyc_column_cells(batch, column, (cyc_cells){printed, 1});
  cyc_bytes whole = {0}, single = {0};
  cyc_write_rows(batch, &column, &format, 0, 1, false, &whole, NULL);
  for (uint32_t row = 0; row < batch->count; row++) cyc_write_cell(&format, printed[row], &single);
  assert(whole.length == single.length && memcmp(whole.bytes, single.bytes, whole.length) == 0);
  cyc_bytes_free(&whole);
  cyc_bytes_free(&single);
}

// a + b - b is a, and a filter keeps the rows that compare so.
static void calculate(void) {
  const cyc_column a = any_of(left, 1 + choice[3] % 2).column;
  const cyc_column b = any_of(right, 1 + choice[3] / 2 % 2).column;
  const cyc_column sum = regular(cyc_calculate(batch, '+', a, b));
  const cyc_column back = regular(cyc_calculate(batch, '-', sum, b));
  uint8_t expected[CYC_BATCH_ROWS];
  for (uint32_t row = 0; row < batch->count; row++) {
    assert(was_big || cyc_compare_row(&a, &back, row) & (CYC_EQUAL | CYC_UNKNOWN));
    expected[row] = batch->live[row] && cyc_compare_row(&a, &b, row) & choice[3] >> 4;
  }
  cyc_filter(batch, a, b, choice[3] >> 4);
  assert(memcmp(expected, batch->live, batch->count) == 0);
  print(regular(cyc_calculate(batch, '*', a, b)), (cyc_type){.kind = CYC_TYPE_NUMBER});
}

// A float's decimal reads back as that float.
static void convert_floats(void) {
  const cyc_column floats = floats_of(left).column;
  const cyc_column all[] = {cyc_to_numbers(batch, floats), cyc_to_padded_numbers(batch, floats),
    cyc_to_whole_numbers(batch, floats)};
  const cyc_column back = regular(cyc_to_floats(batch, all[choice[3] % 3], false, choice[3] & 4));
  for (uint32_t row = 0; row < batch->count; row++) {
    assert(compare(floats, row, back, row) == CYC_EQUAL);
  }
  const cyc_column singles = regular(cyc_to_floats(batch, all[0], true, true));
  const cyc_type type = {.kind = CYC_TYPE_FLOAT};
  print(floats, type);
  print(singles, type);
  print(cyc_to_doubles(batch, singles), type);
}

// The start of a period is in that period.
static void convert_dates(void) {
  const cyc_type written = {.kind = CYC_TYPE_WRITTEN_DATE};
  const cyc_type stamp = {CYC_TYPE_TIMESTAMP, 0, 3 * (choice[3] % 4), choice[3] & 4};
  const cyc_column dates = regular(cyc_parse_dates(batch, left, 0, NULL, zone));
  print(dates, written);
  const cyc_column stamps = regular(cyc_to_time(batch, dates, written, stamp, zone));
  print(stamps, stamp);
  print(stamps, (cyc_type){CYC_TYPE_DURATION, .scale = stamp.scale});
  const uint8_t precision = choice[3] / 8 % 4;
  const cyc_column periods = cyc_to_periods(batch, stamps, stamp, precision, zone);
  const cyc_column starts = cyc_period_dates(batch, periods, precision, zone);
  const cyc_column again = cyc_to_periods(batch, starts, written, precision, zone);
  for (uint32_t row = 0; row < batch->count && precision <= CYC_DATE_DAY; row++) {
    assert(compare(periods, row, again, row) == CYC_EQUAL);
  }
}

static void scan_text(void) {
  cyc_column text = cyc_parse_text(batch, left, choice[3] & 7);
  void (*const finders[])(cyc_batch *, cyc_cells) = {
    cyc_find_ambiguous, cyc_find_codes, cyc_find_variants};
  finders[choice[3] / 8 % 3](batch, left);
  cyc_find_invalid(batch, regular(text));
  cyc_find_misordered(batch, regular(text), text_of(right).column);
  text.has_invalid = true;
  print(regular(text), (cyc_type){.kind = choice[3] & 64 ? CYC_TYPE_BINARY : CYC_TYPE_TEXT});
  print(regular(cyc_parse_booleans(batch, right)), (cyc_type){.kind = CYC_TYPE_BOOLEAN});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  static const cyc_shuffle_partitioner one = {.partitions = 1};
  if (batch == NULL) {
    batch = cyc_batch_create(big);
    unpacked = cyc_batch_create(big);
    pairs = (cyc_pairs){cyc_shuffle_log_create(0, 1 << 28), &one, false};
    zone = cyc_zone_open("Europe/Athens");
    assert(zone != NULL);
  }
  uint8_t *text = memcpy(calloc(size + CYC_ROWS_SLACK, 1), data, size);
  uint32_t count = 0;
  for (size_t at = CHOICES, start = at; at < size && count < 2 * CYC_BATCH_ROWS; at++) {
    if (text[at] != '\t') continue;
    cells[count++] = (cyc_cell){text + start, (uint32_t)(at - start), 0};
    start = at + 1;
  }
  if (count >= 2) {
    void (*const checks[])(void) = {
      sort, aggregate, join, calculate, convert_floats, convert_dates, scan_text};
    choice = data;
    was_big = false;
    cyc_batch_reset(batch);
    batch->count = count / 2;
    checks[choice[0] % (sizeof checks / sizeof *checks)]();
  }
  free(text);
  return 0;
}
