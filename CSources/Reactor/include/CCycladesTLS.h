#pragma once

// TLS for the connections of a reactor: 1.2 and 1.3, by OpenSSL. A package that is built without
// the trait TLS has no OpenSSL; then cyc_tls_create refuses, and nothing else here is called.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// What one side shows and whom it trusts; for any thread, and any number of connections.
typedef struct cyc_tls cyc_tls;

/// Reads PEM files. `certificate`: this side's, then those between it and a root, with `key`; NULL
/// shows none. `roots`: whoever connects is asked for a certificate that leads to them, and so is
/// whoever is connected to; NULL asks the former for none and the latter for one of the system's.
///
/// The files are read again when they have changed, once a second at most, for new connections.
///
/// One reference. NULL with a line of why in `error`.
cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, char *error,
                        size_t capacity);
cyc_tls *cyc_tls_retain(cyc_tls *tls);
void cyc_tls_release(cyc_tls *tls);

/// Reads the files again now, if they have changed. Where what they hold does not fit together,
/// what they held before stays in use, and `error` gets a line of why; else it becomes empty.
void cyc_tls_refresh(cyc_tls *tls, char *error, size_t capacity);

/// Checks that the certificate is valid for both clients and servers. If so, `error` becomes empty
/// and a renewed certificate is used only if it is too; otherwise `error` says what is missing.
void cyc_tls_require_mutual(cyc_tls *tls, char *error, size_t capacity);

/// How an outgoing connection is secured.
typedef struct cyc_tls_use {
  cyc_tls *tls;      ///< NULL: not at all
  bool is_any;       ///< whatever the certificate names
  const char *name;  ///< the host that it has to name; NULL: the address connected to
} cyc_tls_use;

/// The words for the result of an event that tells of a failed handshake.
void cyc_tls_describe(int64_t result, char *out, size_t capacity);
