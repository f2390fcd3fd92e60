#pragma once

// Declarations shared by the TLS files:
//
//   tls.c               a connection's session: handshake, input and output
//   tls_certificates.c  loading certificates, and checking a server's name
//   tls_secret.c        secrets, as pre-shared keys of TLS 1.3

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "driver.h"

// The result of a failed handshake is one of OpenSSL's reasons, or one of these.
enum {
  CYC_TLS_SECRET_REJECTED = 1 << 19,  // connecting: the listener did not take this side's secret
  CYC_TLS_SECRET_UNKNOWN,             // listening: the peer has another secret
  CYC_TLS_SECRET_MISSING,             // listening: the peer has none
  CYC_TLS_REQUIRED,                   // connecting in plaintext: the listener sent an alert
  CYC_TLS_VERDICT = 1 << 20,          // flags X509_V_ERR_*
};

struct cyc_session {
  SSL *ssl;      // NULL until an accepted connection has sent its first bytes
  cyc_tls *tls;  // of an accepted connection; retained
  cyc_pool *pool;
  const uint8_t *in;
  uint32_t in_left;
  cyc_block *ready;
  uint32_t ready_used;
  cyc_slice leaving;
  uint64_t covered;
  cyc_block *received;  // ciphertext buffer of a framed connection
  bool is_over;         // write no more records, not even close_notify
  bool is_optional;     // the peer may use plaintext instead
  bool has_certificates;
  bool is_offered_secret;
  uint8_t address[16];  // the peer's, if a certificate without names may have it
  uint8_t address_size;
  cyc_secrets secrets;
};

static inline cyc_session *cyc_session_of(const SSL *ssl) {
  return BIO_get_data(SSL_get_rbio(ssl));
}

// tls_certificates.c
SSL *cyc_tls_new_ssl(cyc_tls *tls);
bool cyc_tls_has_certificates(const cyc_tls *tls);
bool cyc_tls_has_roots(const cyc_tls *tls);
bool cyc_tls_expect(SSL *ssl, const cyc_tls_use *use, const struct sockaddr_storage *peer);

// tls_secret.c
bool cyc_secrets_present(SSL *ssl);
bool cyc_secrets_accept(SSL *ssl);
