#pragma once

// TLS 1.2 and 1.3 for reactor connections, using OpenSSL. A build without the TLS trait has no
// OpenSSL: cyc_tls_create fails, and nothing else here is called.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// One side's certificate and trusted roots; shared by any number of threads and connections.
typedef struct cyc_tls cyc_tls;

/// Loads PEM files. `certificate` holds this side's certificate followed by any intermediates, and
/// `key` its private key; NULL presents none. With `roots`, both clients and servers must present a
/// certificate that chains to them. With NULL, clients need none and servers are verified against
/// the system's roots.
///
/// Changed files are reloaded for new connections, at most once a second.
///
/// Returns one reference, or NULL with a one-line reason in `error`.
cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, char *error,
                        size_t capacity);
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

/// How an outgoing connection is secured.
typedef struct cyc_tls_use {
  cyc_tls *tls;      ///< NULL: plaintext
  bool is_any;       ///< skip hostname verification
  const char *name;  ///< hostname to verify; NULL: the address connected to
  bool or_address;   ///< a certificate without any name may have the address instead of `name`
} cyc_tls_use;

/// Writes the message for the result of an event that reports a failed handshake.
void cyc_tls_describe(int64_t result, char *out, size_t capacity);
