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
//   - an accepted connection gets OpenSSL's state only with its first bytes. Where TLS is optional,
//     they also tell whether the peer uses it.
//
// Resumption, renegotiation and compression are off: they save little and have a history of flaws.

#include "tls.h"

#include <pthread.h>
#include <stdio.h>

enum {
  RECORD = 16 << 10,         // maximum plaintext per record
  SEALED_MAX = 15 * RECORD,  // ... and per send: the ciphertext fits a large block
  ANSWERS_MAX = 64 << 10,    // limit on unsent TLS protocol responses of an open connection
};

bool cyc_tls_is_about_secret(int64_t result) {
  return (result >= CYC_TLS_SECRET_REJECTED && result <= CYC_TLS_REQUIRED) ||
         result == SSL_R_WRONG_VERSION_NUMBER;
}

void cyc_tls_describe(int64_t result, char *out, size_t capacity) {
  const char *words = NULL;
  if (result == CYC_TLS_SECRET_REJECTED) {
    words = "the peer has another secret, or none: give both sides the same secret file";
  } else if (result == CYC_TLS_SECRET_UNKNOWN) {
    words = "the peer has another secret: give both sides the same secret file";
  } else if (result == CYC_TLS_SECRET_MISSING) {
    words = "the peer has no secret: give it the cluster's secret file";
  } else if (result == CYC_TLS_REQUIRED) {
    words = "the peer requires the cluster's secret or a certificate: name the secret's file with "
            "--secret-file or CYCLADES_SECRET_FILE, or configure TLS";
  } else if (result == (CYC_TLS_VERDICT | X509_V_ERR_INVALID_PURPOSE)) {
    words = "unsuitable certificate purpose: the peer's certificate needs the extended key usage "
            "clientAuth to connect, and serverAuth to listen";
  } else if (result == SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE) {
    words = "unsupported certificate: this side's certificate needs the extended key usage "
            "clientAuth to connect, and serverAuth to listen";
  } else if (result == (CYC_TLS_VERDICT | X509_V_ERR_HOSTNAME_MISMATCH)) {
    words = "hostname mismatch: the peer's certificate needs the name that was dialled among its "
            "subject alternative names";
  } else if (result & CYC_TLS_VERDICT) {
    words = X509_verify_cert_error_string((long)(result & ~CYC_TLS_VERDICT));
  } else if (result == SSL_R_WRONG_VERSION_NUMBER) {
    words = "the peer is not using TLS: it has no secret and no certificate. Connect without them, "
            "or allow plaintext with CYCLADES_INSECURE=1";
  } else if (result > 0) {
    words = ERR_reason_error_string(ERR_PACK(ERR_LIB_SSL, 0, (unsigned long)result));
  }
  if (!words) words = "the peer aborted the handshake: it may have no secret and no certificate";
  snprintf(out, capacity, "%s", words);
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

static bool make_ssl(cyc_session *s, cyc_tls *tls) {
  s->ssl = cyc_tls_new_ssl(tls);
  BIO *bio = s->ssl ? make_bio(s) : NULL;
  if (bio) SSL_set_bio(s->ssl, bio, bio);
  return bio != NULL;
}

// A plaintext listener would wait for the rest of what it takes for a request. So the ClientHello
// is filled with newlines, as ALPN names that nobody reads: they end a line of a text protocol, and
// make the first record so long that its header is an invalid frame size.
static bool fill_hello(SSL *ssl) {
  uint8_t names[(RECORD / (1 + '\n') + 1) * (1 + '\n')];
  memset(names, '\n', sizeof names);
  return SSL_set_alpn_protos(ssl, names, sizeof names) == 0;
}

static bool begin_connecting(cyc_connection *c, const cyc_tls_use *use) {
  cyc_session *s = c->session;
  if (!make_ssl(s, use->tls) || !cyc_tls_expect(s->ssl, use, c->peer)) return false;
  SSL_set_connect_state(s->ssl);
  if (s->secrets.count > 0 && !cyc_secrets_present(s->ssl)) return false;
  return (s->secrets.count == 0 && !s->is_optional) || fill_hello(s->ssl);
}

static bool begin_accepting(cyc_connection *c) {
  cyc_session *s = c->session;
  if (!make_ssl(s, s->tls)) return false;
  // A framed port with a secret is closed. If it has no roots, it accepts no certificate.
  bool is_closed = cyc_tls_has_roots(s->tls) || (c->frame_max && s->secrets.count > 0);
  if (is_closed && !cyc_tls_has_roots(s->tls)) {
    X509_STORE *none = X509_STORE_new();
    if (!none) return false;
    SSL_set0_verify_cert_store(s->ssl, none);
  }
  int asked = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(s->ssl, is_closed ? asked : SSL_VERIFY_NONE, NULL);
  SSL_set_accept_state(s->ssl);
  return s->secrets.count == 0 || cyc_secrets_accept(s->ssl);
}

bool cyc_session_begin(cyc_reactor *r, cyc_connection *c, const cyc_tls_use *use) {
  cyc_session *s = c->session = calloc(1, sizeof *s);
  if (!s) return false;
  s->pool = r->pool;
  s->secrets = use->secrets;
  s->is_optional = use->is_optional;
  s->has_certificates = cyc_tls_has_certificates(use->tls);
  if (c->accepted) s->tls = cyc_tls_retain(use->tls);
  if (c->accepted || begin_connecting(c, use)) return true;
  cyc_session_end(c);
  return false;
}

void cyc_session_end(cyc_connection *c) {
  cyc_session *s = c->session;
  SSL_free(s->ssl);
  if (s->tls) cyc_tls_release(s->tls);
  if (s->ready) cyc_block_release(s->ready);
  if (s->leaving.block) cyc_block_release(s->leaving.block);
  if (s->received) cyc_block_release(s->received);
  free(s);
  c->session = NULL;
}

// ----------------------------------------------------------------------------------- handshake

static int cause_of_failure(const cyc_connection *c) {
  const cyc_session *s = c->session;
  int reason = ERR_GET_REASON(ERR_peek_error());
  if (c->state != CYC_GREETING) return reason;
  // The session of a pre-shared key has the verdict "unspecified".
  long verdict = SSL_get_verify_result(s->ssl);
  if (s->has_certificates && verdict != X509_V_OK && verdict != X509_V_ERR_UNSPECIFIED) {
    return CYC_TLS_VERDICT | (int)verdict;
  }
  if (s->is_offered_secret) return CYC_TLS_SECRET_UNKNOWN;
  if (!s->has_certificates && reason != SSL_R_WRONG_VERSION_NUMBER) {
    return c->accepted ? CYC_TLS_SECRET_MISSING : CYC_TLS_SECRET_REJECTED;
  }
  // A listener without certificates has nothing to go on with.
  if (s->secrets.count > 0 && !c->accepted && reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE) {
    return CYC_TLS_SECRET_REJECTED;
  }
  return reason;
}

// OpenSSL has already written an alert. It is sent only in the handshake, to help diagnosis.
static void fail(cyc_reactor *r, cyc_connection *c) {
  int error = cause_of_failure(c);
  c->session->is_over = true;
  // The peer speaks TLS, so plaintext is no remedy.
  if (error != SSL_R_WRONG_VERSION_NUMBER) c->fallback_ns = 0;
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

bool cyc_session_yield(cyc_reactor *r, cyc_connection *c) {
  const cyc_session *s = c->session;
  if (c->state != CYC_GREETING || !s->is_optional || s->ssl) return false;
  // The receive in flight writes into the session's buffer.
  if (c->frame_max && c->receiving) return false;
  cyc_session_end(c);
  cyc_connection_open(r, c);
  cyc_mark_dirty(r, c);
  return true;
}

// A record with the fatal alert protocol_version.
static const char ALERT[7] = {0x15, 3, 3, 0, 2, 2, 70};

// Whether the first bytes begin a handshake record. Only the first tells that from a text protocol;
// a frame's size may begin with it too, but framed connections come from OpenSSL.
static bool is_handshake(const cyc_connection *c, const uint8_t *bytes, uint32_t length) {
  return memcmp(bytes, "\x16\x03\x01", !c->frame_max ? 1 : length < 3 ? length : 3) == 0;
}

void cyc_session_sniff(cyc_reactor *r, cyc_connection *c, const uint8_t *bytes, uint32_t length) {
  cyc_session *s = c->session;
  if (s->ssl || c->state != CYC_GREETING) return;
  bool is_tls = is_handshake(c, bytes, length);
  if (is_tls || (!s->is_optional && !c->frame_max)) {
    if (!begin_accepting(c)) cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, ENOMEM);
  } else if (!s->is_optional) {
    // OpenSSL does not answer all plaintext, and the peer is to learn why it is refused.
    if (make_room(s, sizeof ALERT)) {
      memcpy(s->ready->bytes, ALERT, sizeof ALERT);
      s->ready_used = sizeof ALERT;
    }
    s->is_over = true;
    int error = s->has_certificates ? SSL_R_WRONG_VERSION_NUMBER : CYC_TLS_SECRET_MISSING;
    cyc_connection_refuse(r, c, CYC_CLOSE_TLS_FAILED, error);
  } else if (!c->frame_max) {
    cyc_session_yield(r, c);
  } else if (cyc_frames_make_room(r, c, length)) {
    memcpy(c->input->bytes + c->input_end, bytes, length);
    cyc_session_yield(r, c);
  } else {
    cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, 0);
  }
}

bool cyc_session_is_demanded(cyc_reactor *r, cyc_connection *c) {
  if (c->accepted || c->session || c->input_end - c->input_start != sizeof ALERT) return false;
  if (memcmp(c->input->bytes + c->input_start, ALERT, 2) != 0) return false;
  cyc_connection_abort(r, c, CYC_CLOSE_TLS_FAILED, CYC_TLS_REQUIRED);
  return true;
}

bool cyc_session_take_leave(cyc_connection *c) {
  cyc_session *s = c->session;
  if (s->is_over || !s->ssl) return false;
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
