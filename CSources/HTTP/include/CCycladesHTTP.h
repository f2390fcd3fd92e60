// A read-only HTTP server on libmicrohttpd, with one thread per connection.

#pragma once

#include <stdbool.h>
#include <stddef.h>

enum {
  CYC_HTTP_CONNECTIONS_MAX = 256,
  /// So that one client cannot lock out the probes.
  CYC_HTTP_CONNECTIONS_PER_ADDRESS_MAX = 64,
  /// For the request line and the headers.
  CYC_HTTP_REQUEST_BYTES_MAX = 32 << 10,
  /// For a whole request and its response, including the idle time before it.
  CYC_HTTP_SECONDS_MAX = 10,
};

typedef struct cyc_http cyc_http;

/// A GET or HEAD request. It is valid during the call of the handler.
typedef struct {
  const char *path;
  /// The Authorization header, or an empty string.
  const char *authorization;
  /// The Host header, or an empty string.
  const char *host;
  /// The client's numeric address, or an empty string.
  const char *peer;
  /// Whether the client has a certificate from the server's roots.
  bool has_certificate;
  void *connection;
  bool is_answered;
} cyc_http_request;

/// Calls `cyc_http_respond`. It may block, and runs on many threads at once.
typedef void (*cyc_http_handler)(void *context, cyc_http_request *request);

/// Returns a listening socket for a numeric host and port, or a negated errno.
int cyc_http_listen(const char *host, const char *port);

/// Serves on a duplicate of `listener`. The strings are PEM, or NULL. Returns NULL on failure.
/// With `yields`, handlers run at a low priority, which threads that they start inherit.
cyc_http *cyc_http_start(int listener, const char *certificate, const char *key, const char *roots,
                         bool yields, cyc_http_handler handler, void *context);

void cyc_http_respond(cyc_http_request *request, unsigned status, const char *type,
                      const void *body, size_t size);

/// Closes the connections that are past their time limit. Call it every second.
void cyc_http_tick(cyc_http *server);

/// Waits for the running handlers, and frees the server.
void cyc_http_stop(cyc_http *server);
