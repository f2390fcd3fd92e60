/*
 * Fuzzes scripts: any text as a script, and any bytes as patterns, subjects, formats, JSON and
 * MessagePack for the functions that a script has. Checked besides what the sanitizers check: every
 * run ends with one whole reply, one that comes later is not changed by it, and a repeated one has
 * the same reply and steps.
 */
#include "CCycladesScript.h"

#include <stdlib.h>
#include <string.h>

enum { SIZE_MAX_USED = 120, STEPS = 20 * 1000 * 1000, MEMORY = 64 << 20 };

static const char PROBE[] =
    "local a, b = ARGV[1], ARGV[2]"
    " local out = {pcall(string.find, a, b), pcall(string.match, a, b), pcall(string.gsub, a, b, a)}"
    " pcall(function() local n = 0 for x in a:gmatch(b) do n = n + 1 if n > 9 then break end end end)"
    " out[#out + 1] = select(2, pcall(string.format, a, b, 1, 2.5))"
    " local ok, value = pcall(cjson.decode, a)"
    " if ok then out[#out + 1] = value out[#out + 1] = select(2, pcall(cjson.encode, value)) end"
    " ok, value = pcall(cmsgpack.unpack, a)"
    " if ok then out[#out + 1] = select(2, pcall(cmsgpack.pack, value, {[b] = value})) end"
    " out[#out + 1] = {pcall(struct.unpack, b, a)}"
    " out[#out + 1] = {pcall(struct.pack, b, 1, 2.5, a, 'x'), pcall(struct.size, b)}"
    " return out";

static void check(bool holds) {
  if (!holds) abort();
}

/* Answers with the words themselves, as an array, or with an error when there are many. */
static void call(void *context, const cyc_script_bytes *words, uint32_t count, uint32_t flags,
                 cyc_script_answer *answer) {
  (void)context;
  (void)words;
  (void)flags;
  const char *reply = count > 3 ? "-ERR too many\r\n" : "*2\r\n$1\r\nx\r\n:7\r\n";
  cyc_script_answer_with(answer, (const uint8_t *)reply, strlen(reply));
}

static void run(const char *text, size_t length, const uint8_t *data, size_t size) {
  size_t half = size / 2;
  cyc_script_bytes arguments[] = {{data, half}, {data + half, size - half}};
  cyc_script script = {
      .source = {(const uint8_t *)text, length}, .arguments = arguments, .argument_count = 2,
      .version = 3, .steps_max = STEPS, .memory_max = MEMORY, .call = call};
  size_t reply_size;
  uint8_t *reply = cyc_script_run(&script, &reply_size);
  check(reply_size >= 3 && reply[reply_size - 2] == '\r' && reply[reply_size - 1] == '\n');
  /* The third run at the latest begins from an image. */
  for (int i = 0; i < 2; i++) {
    cyc_script again = script;
    size_t again_size;
    uint8_t *other = cyc_script_run(&again, &again_size);
    check(again.steps == script.steps && again_size == reply_size);
    check(memcmp(other, reply, reply_size) == 0);
    free(other);
  }
  free(reply);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  /* A long subject lets most patterns use up the budget, which takes a second here. */
  if (size > SIZE_MAX_USED) size = SIZE_MAX_USED;
  run((const char *)data, size, data, size);
  run(PROBE, sizeof PROBE - 1, data, size);
  static const char text[] = "local t = {} for k in pairs(_G) do t[#t + 1] = k end return #t";
  cyc_script script = {
      .source = {(const uint8_t *)text, sizeof text - 1}, .version = 3, .steps_max = STEPS,
      .memory_max = MEMORY, .call = call};
  size_t length;
  uint8_t *reply = cyc_script_run(&script, &length);
  static uint8_t first[16];
  if (first[0] == 0) memcpy(first, reply, length);
  check(length < sizeof first && memcmp(first, reply, length) == 0);
  free(reply);
  return 0;
}
