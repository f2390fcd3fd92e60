#pragma once

// TLS 1.2 and 1.3 for reactor connections, using OpenSSL: with certificates, a secret, or both.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// One side's certificate and trusted roots; shared by any number of threads and connections.
typedef struct cyc_tls cyc_tls;

/// Loads PEM files. `certificate` holds this side's certificate followed by any intermediates, and
/// `key` its private key; NULL presents none. With `roots`, both clients and servers must present a
/// certificate that chains to them. With NULL, clients need none and servers are verified against
/// the system's roots, or with `is_blank` against none, which leaves only secrets.
///
/// Changed files are reloaded for new connections, at most once a second.
///
/// Returns one reference, or NULL with a one-line reason in `error`.
cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, bool is_blank,
                        char *error, size_t capacity);
cyc_tls *cyc_tls_retain(cyc_tls *tls);
void cyc_tls_release(cyc_tls *tls);

/// Reloads the files now if they have changed. If they are inconsistent, the previous contents stay
/// in use and `error` gets a one-line reason; otherwise `error` becomes empty.
void cyc_tls_refresh(cyc_tls *tls, char *error, size_t capacity);

/// The earliest expiry of the current certificate and its intermediates, in seconds since 1970;
/// 0 without a certificate.
int64_t cyc_tls_expiry(cyc_tls *tls);

/// Checks that the certificate is valid for both clients and servers. If so, `error` becomes empty
/// and a renewed certificate is used only if it is too; otherwise `error` says what is missing.
void cyc_tls_require_mutual(cyc_tls *tls, char *error, size_t capacity);

enum { CYC_SECRETS_MAX = 4 };

typedef struct cyc_key {
  uint8_t identity[32];  ///< sent in clear, to name the key
  uint8_t bytes[32];
} cyc_key;

/// Pre-shared keys. A client presents the first, and a listener accepts all.
typedef struct cyc_secrets {
  uint32_t count;
  cyc_key keys[CYC_SECRETS_MAX];
} cyc_secrets;

/// Derives one more key from a secret's text; false if OpenSSL fails.
bool cyc_secrets_add(cyc_secrets *secrets, const uint8_t *text, size_t length);

/// How a connection is secured. The last three fields concern only an outgoing one.
typedef struct cyc_tls_use {
  cyc_tls *tls;         ///< NULL: plaintext
  cyc_secrets secrets;  ///< a peer that has one needs no certificate
  /// A listener also accepts plaintext. A client connects again in plaintext if the listener does
  /// not speak TLS.
  bool is_optional;
  bool is_any;       ///< skip hostname verification
  const char *name;  ///< hostname to verify; NULL: the address connected to
  bool or_address;   ///< a certificate without any name may have the address instead of `name`
} cyc_tls_use;

/// Whether the result of an event reports a missing or different secret.
bool cyc_tls_is_about_secret(int64_t result);

/// Writes the message for the result of an event that reports a failed handshake.
void cyc_tls_describe(int64_t result, char *out, size_t capacity);
