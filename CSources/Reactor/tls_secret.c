// A cluster's secret, as an external pre-shared key of TLS 1.3 (RFC 8446, section 2.2).
//
// The handshake proves the key to both sides, and adds a key exchange, so a secret that leaks later
// does not decrypt recorded traffic. The client names its key, so a listener can accept several
// while a secret is being changed.

#include "tls.h"

#include <openssl/hmac.h>

// A pre-shared key is bound to one hash, and with it to this suite.
static const char SUITE[] = "TLS_AES_128_GCM_SHA256";
static const uint8_t SUITE_ID[] = {0x13, 0x01};

static bool derive(const uint8_t *text, size_t length, const char *label, uint8_t out[static 32]) {
  return HMAC(EVP_sha256(), text, (int)length, (const uint8_t *)label, strlen(label), out, NULL);
}

bool cyc_secrets_add(cyc_secrets *secrets, const uint8_t *text, size_t length) {
  assert(secrets->count < CYC_SECRETS_MAX);
  cyc_key *key = &secrets->keys[secrets->count++];
  return derive(text, length, "cyclades identity", key->identity) &&
         derive(text, length, "cyclades key", key->bytes);
}

static SSL_SESSION *session_for(SSL *ssl, const cyc_key *key) {
  SSL_SESSION *session = SSL_SESSION_new();
  const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, SUITE_ID);
  if (session && cipher && SSL_SESSION_set1_master_key(session, key->bytes, sizeof key->bytes) &&
      SSL_SESSION_set_cipher(session, cipher) &&
      SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION)) {
    return session;
  }
  SSL_SESSION_free(session);
  return NULL;
}

static int use_key(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *length,
                   SSL_SESSION **session) {
  (void)digest;  // only one suite is offered
  const cyc_key *key = &cyc_session_of(ssl)->secrets.keys[0];
  *identity = key->identity;
  *length = sizeof key->identity;
  *session = session_for(ssl, key);
  return *session != NULL;
}

// Without a session, the handshake goes on with certificates, if there are any.
static int find_key(SSL *ssl, const unsigned char *identity, size_t length, SSL_SESSION **session) {
  cyc_session *s = cyc_session_of(ssl);
  *session = NULL;
  s->is_offered_secret = true;
  for (uint32_t i = 0; i < s->secrets.count; i++) {
    const cyc_key *key = &s->secrets.keys[i];
    if (length != sizeof key->identity || memcmp(identity, key->identity, length) != 0) continue;
    *session = session_for(ssl, key);
    return *session != NULL;
  }
  return 1;
}

bool cyc_secrets_present(SSL *ssl) {
  SSL_set_psk_use_session_callback(ssl, use_key);
  return SSL_set_min_proto_version(ssl, TLS1_3_VERSION) && SSL_set_ciphersuites(ssl, SUITE);
}

bool cyc_secrets_accept(SSL *ssl) {
  SSL_set_psk_find_session_callback(ssl, find_key);
  // OpenSSL treats the key as a resumed session, which needs this if clients are verified.
  return SSL_set_session_id_context(ssl, (const uint8_t *)"cyclades", 8);
}

// No tickets are issued and no sessions cached, so only a secret resumes one.
bool cyc_connection_has_shown_secret(const cyc_reactor *r, uint64_t id) {
  const cyc_connection *c = cyc_find_open(r, id);
  return c && c->session && c->session->secrets.count > 0 && SSL_session_reused(c->session->ssl);
}
