// A Redis module that saves auxiliary data into every dump, as RediSearch does, and has a type of
// its own: PROBE.SET key. It declares the little that it needs of redismodule.h.

#include <stddef.h>
#include <stdint.h>

struct type_methods {  // Version 2 of RedisModuleTypeMethods.
  uint64_t version;
  void *load, *save, *rewrite, *memory_usage, *digest, *free, *aux_load, *aux_save;
  int aux_triggers;
};

enum { BEFORE_AND_AFTER_KEYS = 3, OPEN_FOR_WRITING = 2 };

static int (*get_api)(const char *, void *);
static void *probe_type;

static void *api(const char *name) {
  void *function = NULL;
  get_api(name, &function);
  return function;
}

#define CALL(result, name, parameters) ((result(*) parameters)api("RedisModule_" #name))

static void save(void *io) {
  CALL(void, SaveUnsigned, (void *, uint64_t))(io, UINT64_MAX);
  CALL(void, SaveSigned, (void *, int64_t))(io, -5);
  CALL(void, SaveFloat, (void *, float))(io, 1.5f);
  CALL(void, SaveDouble, (void *, double))(io, 2.5);
  CALL(void, SaveStringBuffer, (void *, const char *, size_t))(io, "index\xff", 6);
}

static void nothing(void) {}

static int set(void *context, void **arguments, int count) {
  void *key = CALL(void *, OpenKey, (void *, void *, int))(context, arguments[count - 1],
                                                           OPEN_FOR_WRITING);
  CALL(int, ModuleTypeSetValue, (void *, void *, void *))(key, probe_type, &probe_type);
  CALL(void, CloseKey, (void *))(key);
  return CALL(int, ReplyWithSimpleString, (void *, const char *))(context, "OK");
}

int RedisModule_OnLoad(void *context) {
  get_api = *(void **)context;
  CALL(void, SetModuleAttribs, (void *, const char *, int, int))(context, "probe", 1, 1);
  struct type_methods methods = {.version = 2, .load = nothing, .save = save, .free = nothing,
                                 .aux_load = nothing, .aux_save = save,
                                 .aux_triggers = BEFORE_AND_AFTER_KEYS};
  probe_type = CALL(void *, CreateDataType, (void *, const char *, int, void *))(
      context, "probe-aux", 1, &methods);
  return CALL(int, CreateCommand, (void *, const char *, void *, const char *, int, int, int))(
      context, "probe.set", set, "write", 1, 1, 1);
}
