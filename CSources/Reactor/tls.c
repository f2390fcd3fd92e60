// The TLS layer between a connection and its driver, using OpenSSL.
//
//   kernel --> ciphertext, in a block --> SSL_read  --> input      [ unconsumed | room ]
//   kernel <-- leaving <-- ready      <-- SSL_write <-- queue      [ slice | slice | tail slice ]
//
// The layer is transparent: `input` is consumed as if the kernel had filled it, and drivers send
// what cyc_send_gather returns.
//
// Invariants
//   - OpenSSL uses one BIO, which reads from `in`, the bytes just received, and writes to `ready`,
//     which is never in flight. Only reads can ask for a retry.
//   - `leaving` is the ciphertext that may be in flight. Only once it is sent is more of the queue
//     encrypted, up to SEALED_MAX bytes. That plaintext (`covered`) stays queued until sent, so an
//     empty queue and `queued_bytes` mean the same as without TLS.
//   - small slices share a record, because each record costs 22 bytes and a cipher set-up.
//   - a connection is reported as open only after the handshake succeeds. A failed handshake sends
//     a TLS alert, so that the peer can report the cause.
//   - a peer that triggers TLS responses, such as key updates, without reading them is
//     disconnected.
//
// Resumption, renegotiation and compression are off: they save little and have a history of flaws.

#ifdef CYCLADES_TLS

#include "driver.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

// OpenSSL would free its locks at exit, under the reactor threads that still run. Only its first
// initialisation can turn that off.
__attribute__((constructor)) static void outlive_exit(void) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

enum {
  RECORD = 16 << 10,         // maximum plaintext per record
  SEALED_MAX = 15 * RECORD,  // ... and per send: the ciphertext fits a large block
  ANSWERS_MAX = 64 << 10,    // limit on unsent TLS protocol responses of an open connection
  VERDICT = 1 << 20,         // flags a result as X509_V_ERR_*
};

struct cyc_tls {
  pthread_mutex_t lock;  // guards context, stamp and looked_at: several threads begin sessions
  SSL_CTX *context;
  uint64_t stamp;      // fingerprint of the loaded files
  time_t looked_at;
  char *certificate, *key, *roots;  // paths, or NULL
  uint32_t references;
  bool is_mutual;  // renewed certificates must be valid for both clients and servers
};

struct cyc_session {
  SSL *ssl;
  cyc_pool *pool;
  const uint8_t *in;
  uint32_t in_left;
  cyc_block *ready;
  uint32_t ready_used;
  cyc_slice leaving;
  uint64_t covered;
  cyc_block *received;  // ciphertext buffer of a framed connection
  bool is_over;         // write no more records, not even close_notify
  uint8_t address[16];  // the peer's, if a certificate without names may have it
  uint8_t address_size;
};

// ------------------------------------------------------------------------------------ contexts

static void explain(char *error, size_t capacity, const char *what, const char *path) {
  // For a missing file, OpenSSL only reports "system lib".
  const char *why = access(path, R_OK) < 0 ? strerror(errno)
                                           : ERR_reason_error_string(ERR_peek_last_error());
  snprintf(error, capacity, "%s %s: %s", what, path,
           why ? why : "not a PEM file of the expected kind");
  ERR_clear_error();
}

// Replaces OpenSSL's prompt, which would block a reactor on the terminal.
static int refuse_passphrase(char *buffer, int size, int is_writing, void *was_asked) {
  (void)buffer, (void)size, (void)is_writing;
  if (was_asked) *(bool *)was_asked = true;
  return -1;
}

// Loads the key of the certificate that was just loaded.
static bool load_key(SSL_CTX *context, const cyc_tls *tls, char *error, size_t capacity) {
  bool is_encrypted = false;
  BIO *file = BIO_new_file(tls->key, "r");
  EVP_PKEY *key = NULL;
  if (file) key = PEM_read_bio_PrivateKey(file, NULL, refuse_passphrase, &is_encrypted);
  BIO_free(file);
  // A context has one slot per key type and compares only within a slot, so it would accept an RSA
  // key beside an EC certificate and then fail every handshake.
  bool matches = key && X509_check_private_key(SSL_CTX_get0_certificate(context), key) == 1;
  bool is_loaded = matches && SSL_CTX_use_PrivateKey(context, key) == 1;
  if (is_encrypted) {
    snprintf(error, capacity,
             "cannot use the key %s: it is protected by a passphrase. Use a decrypted copy, as "
             "written by 'openssl pkey -in KEY -out COPY'",
             tls->key);
  } else if (key && !matches) {
    const char *why = ERR_reason_error_string(ERR_peek_last_error());
    snprintf(error, capacity,
             "cannot use the key %s: %s. It does not match the certificate %s; install the key "
             "that the certificate was issued for",
             tls->key, why ? why : "mismatch", tls->certificate);
  } else if (!key && access(tls->key, R_OK) == 0) {
    snprintf(error, capacity, "cannot use the key %s: it holds no private key in PEM format",
             tls->key);
  } else if (!is_loaded) {
    explain(error, capacity, "cannot use the key", tls->key);
  }
  ERR_clear_error();
  EVP_PKEY_free(key);
  return is_loaded;
}

// Whether peers would accept the certificate from both a client and a server.
static bool check_mutual(SSL_CTX *context, const cyc_tls *tls, char *error, size_t capacity) {
  X509 *certificate = SSL_CTX_get0_certificate(context);
  if (!certificate) return true;
  const char *missing = NULL;
  if (X509_check_purpose(certificate, X509_PURPOSE_SSL_SERVER, 0) != 1) missing = "serverAuth";
  if (X509_check_purpose(certificate, X509_PURPOSE_SSL_CLIENT, 0) != 1) missing = "clientAuth";
  if (!missing) return true;
  snprintf(error, capacity,
           "the certificate %s is not valid for %s, which connections between nodes need. Issue "
           "it with extendedKeyUsage=serverAuth,clientAuth and keyUsage=digitalSignature",
           tls->certificate, missing);
  return false;
}

static bool load(SSL_CTX *context, const cyc_tls *tls, char *error, size_t capacity) {
  if (tls->certificate && SSL_CTX_use_certificate_chain_file(context, tls->certificate) != 1) {
    explain(error, capacity, "cannot use the certificate", tls->certificate);
    return false;
  }
  if (tls->certificate && !load_key(context, tls, error, capacity)) return false;
  if (tls->is_mutual && !check_mutual(context, tls, error, capacity)) return false;
  if (tls->roots && SSL_CTX_load_verify_file(context, tls->roots) != 1) {
    explain(error, capacity, "cannot use the roots", tls->roots);
    return false;
  }
  // Tell clients which CAs are accepted.
  if (tls->roots) SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(tls->roots));
  if (!tls->roots) SSL_CTX_set_default_verify_paths(context);
  return true;
}

static SSL_CTX *make_context(const cyc_tls *tls, char *error, size_t capacity) {
  SSL_CTX *context = SSL_CTX_new(TLS_method());
  if (!context) {
    snprintf(error, capacity, "out of memory for TLS");
    return NULL;
  }
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
  if (load(context, tls, error, capacity)) return context;
  SSL_CTX_free(context);
  return NULL;
}

// A fingerprint that changes when any of the files is modified or replaced.
static uint64_t stamp_of(const cyc_tls *tls) {
  const char *paths[] = {tls->certificate, tls->key, tls->roots};
  uint64_t stamp = 0;
  for (size_t i = 0; i < 3; i++) {
    struct stat file;
    if (!paths[i] || stat(paths[i], &file) < 0) continue;
    uint64_t parts[] = {file.st_ino, (uint64_t)file.st_mtim.tv_sec, (uint64_t)file.st_mtim.tv_nsec};
    for (size_t j = 0; j < 3; j++) stamp = (stamp ^ parts[j]) * 0x9e3779b97f4a7c15;
  }
  return stamp;
}

// Reloads changed files if they are consistent: a renewed certificate needs no restart, and a
// half-written one does no harm.
static void refresh(cyc_tls *tls, char *error, size_t capacity) {
  uint64_t stamp = stamp_of(tls);
  if (stamp == tls->stamp) return;
  SSL_CTX *context = make_context(tls, error, capacity);
  if (!context) return;
  SSL_CTX_free(tls->context);
  tls->context = context;
  tls->stamp = stamp;
}

static SSL *new_ssl(cyc_tls *tls) {
  pthread_mutex_lock(&tls->lock);
  time_t now = time(NULL);
  char error[1];  // discarded; cyc_tls_refresh reports errors
  if (now != tls->looked_at) refresh(tls, error, sizeof error);
  tls->looked_at = now;
  SSL *ssl = SSL_new(tls->context);
  pthread_mutex_unlock(&tls->lock);
  return ssl;
}

cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, char *error,
                        size_t capacity) {
  cyc_tls *tls = calloc(1, sizeof *tls);
  if (!tls) {
    snprintf(error, capacity, "out of memory for TLS");
    return NULL;
  }
  pthread_mutex_init(&tls->lock, NULL);
  tls->references = 1;
  tls->certificate = certificate ? strdup(certificate) : NULL;
  tls->key = key ? strdup(key) : NULL;
  tls->roots = roots ? strdup(roots) : NULL;
  tls->stamp = stamp_of(tls);
  tls->context = make_context(tls, error, capacity);
  if (tls->context) return tls;
  cyc_tls_release(tls);
  return NULL;
}

cyc_tls *cyc_tls_retain(cyc_tls *tls) {
  __atomic_fetch_add(&tls->references, 1, __ATOMIC_RELAXED);
  return tls;
}

void cyc_tls_release(cyc_tls *tls) {
  if (__atomic_fetch_sub(&tls->references, 1, __ATOMIC_ACQ_REL) > 1) return;
  SSL_CTX_free(tls->context);
  pthread_mutex_destroy(&tls->lock);
  free(tls->certificate);
  free(tls->key);
  free(tls->roots);
  free(tls);
}

void cyc_tls_refresh(cyc_tls *tls, char *error, size_t capacity) {
  error[0] = 0;
  pthread_mutex_lock(&tls->lock);
  refresh(tls, error, capacity);
  pthread_mutex_unlock(&tls->lock);
}

static int64_t expiry_of(const X509 *certificate) {
  struct tm end;
  return certificate && ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) ? timegm(&end) : 0;
}

int64_t cyc_tls_expiry(cyc_tls *tls) {
  pthread_mutex_lock(&tls->lock);
  int64_t first = expiry_of(SSL_CTX_get0_certificate(tls->context));
  STACK_OF(X509) *chain = NULL;
  SSL_CTX_get0_chain_certs(tls->context, &chain);
  for (int i = 0; i < sk_X509_num(chain); i++) {
    int64_t end = expiry_of(sk_X509_value(chain, i));
    if (end < first) first = end;
  }
  pthread_mutex_unlock(&tls->lock);
  return first;
}

void cyc_tls_require_mutual(cyc_tls *tls, char *error, size_t capacity) {
  error[0] = 0;
  pthread_mutex_lock(&tls->lock);
  tls->is_mutual = check_mutual(tls->context, tls, error, capacity);
  pthread_mutex_unlock(&tls->lock);
}

void cyc_tls_describe(int64_t result, char *out, size_t capacity) {
  const char *words = NULL;
  if (result == (VERDICT | X509_V_ERR_INVALID_PURPOSE)) {
    words = "unsuitable certificate purpose: the peer's certificate needs the extended key usage "
            "clientAuth to connect, and serverAuth to listen";
  } else if (result == SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE) {
    words = "unsupported certificate: this side's certificate needs the extended key usage "
            "clientAuth to connect, and serverAuth to listen";
  } else if (result == (VERDICT | X509_V_ERR_HOSTNAME_MISMATCH)) {
    words = "hostname mismatch: the peer's certificate needs the name that was dialled among its "
            "subject alternative names";
  } else if (result & VERDICT) {
    words = X509_verify_cert_error_string((long)(result & ~VERDICT));
  } else if (result == SSL_R_WRONG_VERSION_NUMBER) {
    words = "the peer is not using TLS";
  } else if (result > 0) {
    words = ERR_reason_error_string(ERR_PACK(ERR_LIB_SSL, 0, (unsigned long)result));
  }
  snprintf(out, capacity, "%s", words ? words : "the peer aborted the handshake");
}

// ------------------------------------------------------------------------------------- the BIO

static int bio_read(BIO *bio, char *to, int room) {
  cyc_session *s = BIO_get_data(bio);
  BIO_clear_retry_flags(bio);
  if (s->in_left == 0) {
    BIO_set_retry_read(bio);
    return -1;
  }
  uint32_t count = (uint32_t)room < s->in_left ? (uint32_t)room : s->in_left;
  memcpy(to, s->in, count);
  s->in += count;
  s->in_left -= count;
  return (int)count;
}

static bool make_room(cyc_session *s, size_t length) {
  if (s->ready && s->ready->capacity - s->ready_used >= length) return true;
  cyc_block *block = cyc_block_take(s->pool, s->ready_used + length);
  if (!block) return false;
  if (s->ready) {
    memcpy(block->bytes, s->ready->bytes, s->ready_used);
    cyc_block_release(s->ready);
  }
  s->ready = block;
  return true;
}

static int bio_write(BIO *bio, const char *from, int length) {
  cyc_session *s = BIO_get_data(bio);
  BIO_clear_retry_flags(bio);
  if (!make_room(s, (size_t)length)) return -1;
  memcpy(s->ready->bytes + s->ready_used, from, (size_t)length);
  s->ready_used += (uint32_t)length;
  return length;
}

static long bio_control(BIO *bio, int command, long number, void *pointer) {
  (void)bio, (void)number, (void)pointer;
  return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *method;

static void make_method(void) {
  method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "cyclades");
  if (!method) return;
  BIO_meth_set_read(method, bio_read);
  BIO_meth_set_write(method, bio_write);
  BIO_meth_set_ctrl(method, bio_control);
}

static BIO *make_bio(cyc_session *s) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, make_method);
  BIO *bio = method ? BIO_new(method) : NULL;
  if (!bio) return NULL;
  BIO_set_data(bio, s);
  BIO_set_init(bio, 1);
  return bio;
}

// ---------------------------------------------------------------------- set-up and teardown

static bool is_address(const char *name) {
  struct in6_addr address;
  return inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1;
}

// Copies the IP address of a peer, and returns its size; 0 for a Unix socket.
static uint8_t copy_address(const struct sockaddr_storage *peer, uint8_t out[static 16]) {
  if (peer->ss_family == AF_INET) {
    memcpy(out, &((const struct sockaddr_in *)peer)->sin_addr, 4);
    return 4;
  }
  if (peer->ss_family != AF_INET6) return 0;
  memcpy(out, &((const struct sockaddr_in6 *)peer)->sin6_addr, 16);
  return 16;
}

static bool has_host_name(const X509 *certificate) {
  GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
  bool has_name = false;
  for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
    has_name = has_name || sk_GENERAL_NAME_value(names, i)->type == GEN_DNS;
  }
  GENERAL_NAMES_free(names);
  return has_name;
}

// Overrides a mismatch of the name if the certificate has only addresses, and the peer's is one.
static int verify_or_address(int is_valid, X509_STORE_CTX *store) {
  if (is_valid || X509_STORE_CTX_get_error(store) != X509_V_ERR_HOSTNAME_MISMATCH) return is_valid;
  const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
  const cyc_session *s = BIO_get_data(SSL_get_rbio(ssl));
  X509 *certificate = X509_STORE_CTX_get0_cert(store);
  if (has_host_name(certificate)) return 0;
  if (X509_check_ip(certificate, s->address, s->address_size, 0) != 1) return 0;
  X509_STORE_CTX_set_error(store, X509_V_OK);
  return 1;
}

// Sets the name or IP that the peer's certificate must match. A Unix socket needs none.
static bool expect(SSL *ssl, const cyc_tls_use *use, const struct sockaddr_storage *peer) {
  if (use->is_any) return true;
  if (use->name) {
    // SNI does not allow IP addresses (RFC 6066, section 3).
    if (!is_address(use->name)) SSL_set_tlsext_host_name(ssl, use->name);
    return SSL_set1_host(ssl, use->name) == 1;
  }
  uint8_t address[16];
  uint8_t size = copy_address(peer, address);
  return size == 0 || X509_VERIFY_PARAM_set1_ip(SSL_get0_param(ssl), address, size) == 1;
}

bool cyc_session_begin(cyc_reactor *r, cyc_connection *c, const cyc_tls_use *use) {
  cyc_session *s = calloc(1, sizeof *s);
  if (!s) return false;
  s->pool = r->pool;
  s->ssl = new_ssl(use->tls);
  BIO *bio = s->ssl ? make_bio(s) : NULL;
  if (bio) SSL_set_bio(s->ssl, bio, bio);
  if (!bio || (!c->accepted && !expect(s->ssl, use, c->peer))) {
    SSL_free(s->ssl);
    free(s);
    return false;
  }
  if (c->accepted) {
    int asked = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_set_verify(s->ssl, use->tls->roots ? asked : SSL_VERIFY_NONE, NULL);
    SSL_set_accept_state(s->ssl);
  } else {
    if (use->or_address) s->address_size = copy_address(c->peer, s->address);
    SSL_set_verify(s->ssl, SSL_VERIFY_PEER, s->address_size ? verify_or_address : NULL);
    SSL_set_connect_state(s->ssl);
  }
  c->session = s;
  return true;
}

void cyc_session_end(cyc_connection *c) {
  cyc_session *s = c->session;
  SSL_free(s->ssl);
  if (s->ready) cyc_block_release(s->ready);
  if (s->leaving.block) cyc_block_release(s->leaving.block);
  if (s->received) cyc_block_release(s->received);
  free(s);
  c->session = NULL;
}

// OpenSSL has already written an alert. It is sent only in the handshake, to help diagnosis.
static void fail(cyc_reactor *r, cyc_connection *c) {
  cyc_session *s = c->session;
  long verdict = SSL_get_verify_result(s->ssl);
  int error = verdict != X509_V_OK ? VERDICT | (int)verdict : ERR_GET_REASON(ERR_peek_error());
  s->is_over = true;
  if (c->state == CYC_GREETING) {
    cyc_connection_refuse(r, c, CYC_CLOSE_TLS_FAILED, error);
  } else {
    cyc_connection_abort(r, c, CYC_CLOSE_TLS_FAILED, error);
  }
}

bool cyc_session_greet(cyc_reactor *r, cyc_connection *c) {
  assert(c->state == CYC_GREETING);
  ERR_clear_error();
  cyc_mark_dirty(r, c);
  int result = SSL_do_handshake(c->session->ssl);
  if (result == 1) {
    cyc_connection_open(r, c);
    return true;
  }
  if (SSL_get_error(c->session->ssl, result) != SSL_ERROR_WANT_READ) fail(r, c);
  return false;
}

bool cyc_session_take_leave(cyc_connection *c) {
  cyc_session *s = c->session;
  if (s->is_over) return false;
  s->is_over = true;
  ERR_clear_error();
  return SSL_shutdown(s->ssl) >= 0 && s->ready_used > 0;
}

// --------------------------------------------------------------------------------------- input

struct iovec cyc_session_room(const cyc_connection *c) {
  const cyc_block *block = c->session->received;
  return (struct iovec){(uint8_t *)block->bytes, block->capacity};
}

bool cyc_session_lend(cyc_connection *c) {
  cyc_session *s = c->session;
  if (!s->received) s->received = cyc_block_take(s->pool, CYC_BLOCK_MEDIUM);
  return s->received != NULL;
}

// Decrypts up to one record and appends it to the input; false if there is no more.
static bool decrypt(cyc_reactor *r, cyc_connection *c) {
  cyc_session *s = c->session;
  uint32_t pending = (uint32_t)SSL_pending(s->ssl);
  if (s->in_left == 0 && pending == 0) return false;
  uint32_t length = s->in_left > pending ? s->in_left : pending;
  bool has_room = c->frame_max ? cyc_frames_make_room(r, c, length)
                               : cyc_stream_make_room(r, c, length);
  if (!has_room) {
    cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, 0);
    return false;
  }
  uint32_t room = c->input->capacity - c->input_end;
  int result = SSL_read(s->ssl, c->input->bytes + c->input_end, (int)room);
  if (result > 0) {
    c->input_end += (uint32_t)result;
    return true;
  }
  int error = SSL_get_error(s->ssl, result);
  if (error == SSL_ERROR_ZERO_RETURN) {
    c->input_over = true;
    cyc_mark_dirty(r, c);
  } else if (error != SSL_ERROR_WANT_READ) {
    fail(r, c);
  }
  return false;
}

void cyc_session_on_receive(cyc_reactor *r, cyc_connection *c, const uint8_t *bytes,
                            uint32_t length) {
  cyc_session *s = c->session;
  s->in = bytes;
  s->in_left = length;
  bool has_input = false;
  if (c->state == CYC_OPEN || (c->state == CYC_GREETING && cyc_session_greet(r, c))) {
    ERR_clear_error();
    while (c->state == CYC_OPEN && decrypt(r, c)) has_input = true;
  }
  s->in = NULL;
  s->in_left = 0;
  if (s->ready_used > 0) cyc_mark_dirty(r, c);  // a TLS protocol response
  if (s->ready_used > ANSWERS_MAX && c->state == CYC_OPEN) {
    cyc_connection_abort(r, c, CYC_CLOSE_SEND_OVERFLOW, 0);
  }
  if (has_input && c->state == CYC_OPEN && !c->paused) {
    cyc_emit_for(r, c->frame_max ? CYC_EVENT_FRAMES : CYC_EVENT_READABLE, c);
  }
}

// -------------------------------------------------------------------------------------- output

// Encrypts slices, coalescing small ones. Returns the plaintext size, or 0 on failure.
static size_t encrypt(SSL *ssl, const struct iovec *slices, uint32_t count) {
  uint8_t record[RECORD];
  size_t used = 0, total = 0;
  for (uint32_t i = 0; i < count && total < SEALED_MAX; i++) {
    const uint8_t *from = slices[i].iov_base;
    size_t left = slices[i].iov_len;
    while (left > 0 && total < SEALED_MAX) {
      size_t part = left < RECORD - used ? left : RECORD - used;
      if (part == RECORD) {
        if (SSL_write(ssl, from, RECORD) != RECORD) return 0;
      } else {
        memcpy(record + used, from, part);
        used += part;
      }
      if (used == RECORD) {
        if (SSL_write(ssl, record, RECORD) != RECORD) return 0;
        used = 0;
      }
      from += part;
      left -= part;
      total += part;
    }
  }
  if (used > 0 && SSL_write(ssl, record, (int)used) != (int)used) return 0;
  return total;
}

static void encrypt_queue(cyc_reactor *r, cyc_connection *c) {
  cyc_session *s = c->session;
  struct iovec slices[CYC_IOVECS];
  uint32_t count = cyc_send_peek(c, slices);
  size_t total = 0;
  for (uint32_t i = 0; i < count; i++) total += slices[i].iov_len;
  if (total > SEALED_MAX) total = SEALED_MAX;
  ERR_clear_error();
  s->covered = make_room(s, total + total / RECORD * 64 + 64) ? encrypt(s->ssl, slices, count) : 0;
  if (s->covered == 0) cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, 0);
}

bool cyc_session_fill(cyc_reactor *r, cyc_connection *c) {
  cyc_session *s = c->session;
  assert(!c->sending);
  if (s->leaving.length > 0) return true;
  assert(s->covered == 0);
  if (c->queue_count > 0 && !s->is_over) encrypt_queue(r, c);
  if (s->ready_used == 0 || c->state == CYC_CLOSING) return false;
  s->leaving = (cyc_slice){s->ready, 0, s->ready_used};
  s->ready = NULL;
  s->ready_used = 0;
  return true;
}

struct iovec cyc_session_leaving(const cyc_connection *c) {
  const cyc_slice *leaving = &c->session->leaving;
  return (struct iovec){leaving->block->bytes + leaving->offset, leaving->length};
}

uint64_t cyc_session_on_sent(cyc_connection *c, uint32_t sent) {
  cyc_session *s = c->session;
  assert(sent <= s->leaving.length);
  s->leaving.offset += sent;
  s->leaving.length -= sent;
  if (s->leaving.length > 0) return 0;
  cyc_block_release(s->leaving.block);
  s->leaving = (cyc_slice){0};
  uint64_t covered = s->covered;
  s->covered = 0;
  return covered;
}

#else

#include "CCycladesTLS.h"

#include <assert.h>
#include <stdio.h>

cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, char *error,
                        size_t capacity) {
  (void)certificate, (void)key, (void)roots;
  snprintf(error, capacity, "this program has no TLS: build Cyclades with the package trait TLS");
  return NULL;
}

cyc_tls *cyc_tls_retain(cyc_tls *tls) {
  assert(!tls);
  return tls;
}

void cyc_tls_release(cyc_tls *tls) { assert(!tls); }

int64_t cyc_tls_expiry(cyc_tls *tls) {
  assert(!tls);
  return 0;
}

void cyc_tls_refresh(cyc_tls *tls, char *error, size_t capacity) {
  (void)error, (void)capacity;
  assert(!tls);
}

void cyc_tls_require_mutual(cyc_tls *tls, char *error, size_t capacity) {
  (void)error, (void)capacity;
  assert(!tls);
}

void cyc_tls_describe(int64_t result, char *out, size_t capacity) {
  snprintf(out, capacity, "error %lld", (long long)result);
}

#endif
