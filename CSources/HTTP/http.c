#include "CCycladesHTTP.h"

#ifdef CYCLADES_HTTP

#include <errno.h>
#include <fcntl.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <microhttpd.h>
#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <unistd.h>

// The library's own timeout restarts with every byte, so it would never end a slow request.
typedef struct deadline {
  int socket;
  int seconds_left;
  LIST_ENTRY(deadline) link;
} deadline;

struct cyc_http {
  struct MHD_Daemon *daemon;
  cyc_http_handler handler;
  void *context;
  bool has_roots;
  bool yields;
  pthread_mutex_t lock;  // guards the deadlines
  LIST_HEAD(, deadline) deadlines;
};

int cyc_http_listen(const char *host, const char *port) {
  struct addrinfo *address, hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
  if (getaddrinfo(host, port, &hints, &address) != 0) return -EADDRNOTAVAIL;
  int on = 1, listener = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  bool listens =
      listener >= 0 && setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      bind(listener, address->ai_addr, address->ai_addrlen) == 0 &&
      listen(listener, CYC_HTTP_CONNECTIONS_MAX) == 0;
  int result = listens ? listener : -errno;
  if (!listens && listener >= 0) close(listener);
  freeaddrinfo(address);
  return result;
}

// The library reports the end of a connection before it closes the socket.
static void track(void *context, struct MHD_Connection *connection, void **slot,
                  enum MHD_ConnectionNotificationCode event) {
  cyc_http *server = context;
  deadline *own = *slot;
  pthread_mutex_lock(&server->lock);
  if (event == MHD_CONNECTION_NOTIFY_STARTED && (*slot = own = malloc(sizeof *own))) {
    own->socket =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    own->seconds_left = CYC_HTTP_SECONDS_MAX;
    LIST_INSERT_HEAD(&server->deadlines, own, link);
    // The connection's thread inherits this one's priority, and so yields to the reactors.
    if (server->yields) {
      setpriority(PRIO_PROCESS, (id_t)gettid(), getpriority(PRIO_PROCESS, (id_t)getpid()) + 10);
    }
  } else if (own) {
    LIST_REMOVE(own, link);
    free(own);
  }
  pthread_mutex_unlock(&server->lock);
}

static void renew_deadline(cyc_http *server, struct MHD_Connection *connection) {
  deadline *own =
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
  pthread_mutex_lock(&server->lock);
  if (own) own->seconds_left = CYC_HTTP_SECONDS_MAX;
  pthread_mutex_unlock(&server->lock);
}

void cyc_http_tick(cyc_http *server) {
  deadline *each;
  pthread_mutex_lock(&server->lock);
  LIST_FOREACH(each, &server->deadlines, link) {
    if (--each->seconds_left == 0) shutdown(each->socket, SHUT_RDWR);
  }
  pthread_mutex_unlock(&server->lock);
}

static bool has_valid_certificate(struct MHD_Connection *connection) {
  gnutls_session_t session =
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
  gnutls_typed_vdata_st purpose = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                   .data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT};
  unsigned faults = 0;
  return gnutls_certificate_verify_peers(session, &purpose, 1, &faults) == 0 && faults == 0;
}

void cyc_http_respond(cyc_http_request *request, unsigned status, const char *type,
                      const void *body, size_t size) {
  struct MHD_Response *response =
      MHD_create_response_from_buffer(size, (void *)body, MHD_RESPMEM_MUST_COPY);
  if (!response) return;
  MHD_add_response_header(response, "Content-Type", type);
  MHD_add_response_header(response, "Cache-Control", "no-store");
  MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
  MHD_add_response_header(response, "Content-Security-Policy",
                          "default-src 'none'; script-src 'self'; style-src 'self'; "
                          "connect-src 'self'; img-src data:; frame-ancestors 'none'");
  if (status == 405) MHD_add_response_header(response, "Allow", "GET, HEAD");
  if (status == 401) {
    MHD_add_response_header(response, "WWW-Authenticate",
                            "Basic realm=\"cyclades\", charset=\"UTF-8\"");
  }
  request->is_answered = MHD_queue_response(request->connection, status, response) == MHD_YES;
  MHD_destroy_response(response);
}

static const char *header(struct MHD_Connection *connection, const char *name) {
  const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
  return value ? value : "";
}

static bool name_peer(struct MHD_Connection *connection, char name[NI_MAXHOST]) {
  const struct sockaddr *address =
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
  if (!address) return false;
  socklen_t size =
      address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
  return getnameinfo(address, size, name, NI_MAXHOST, NULL, 0, NI_NUMERICHOST) == 0;
}

static void refuse(cyc_http_request *request, unsigned status, const char *reason) {
  cyc_http_respond(request, status, "text/plain", reason, strlen(reason));
}

// Called after the headers, when a response closes the connection, and again at the request's end.
static enum MHD_Result serve(void *context, struct MHD_Connection *connection, const char *path,
                             const char *method, const char *version, const char *body,
                             size_t *body_size, void **state) {
  (void)version, (void)body, (void)body_size;
  cyc_http *server = context;
  cyc_http_request request = {.path = path, .connection = connection};
  const char *length = header(connection, "Content-Length");
  if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
    refuse(&request, 405, "this port takes only GET and HEAD\n");
  } else if (length[strspn(length, "0")] || *header(connection, "Transfer-Encoding")) {
    refuse(&request, 413, "requests to this port have no body\n");
  } else if (!*state) {
    *state = server;
    return MHD_YES;
  } else {
    renew_deadline(server, connection);
    request.authorization = header(connection, "Authorization");
    request.host = header(connection, "Host");
    char peer[NI_MAXHOST];
    request.peer = name_peer(connection, peer) ? peer : "";
    request.has_certificate = server->has_roots && has_valid_certificate(connection);
    server->handler(server->context, &request);
  }
  return request.is_answered ? MHD_YES : MHD_NO;
}

cyc_http *cyc_http_start(int listener, const char *certificate, const char *key, const char *roots,
                         bool yields, cyc_http_handler handler, void *context) {
  cyc_http *server = malloc(sizeof *server);
  int own = server ? fcntl(listener, F_DUPFD_CLOEXEC, 0) : -1;
  if (own < 0) {
    free(server);
    return NULL;
  }
  *server = (cyc_http){.handler = handler,
                       .context = context,
                       .has_roots = certificate && roots,
                       .yields = yields,
                       .lock = PTHREAD_MUTEX_INITIALIZER};
  // The list ends at the first PEM that is missing.
  struct MHD_OptionItem options[] = {
      {MHD_OPTION_LISTEN_SOCKET, own, NULL},
      {MHD_OPTION_CONNECTION_LIMIT, CYC_HTTP_CONNECTIONS_MAX, NULL},
      {MHD_OPTION_PER_IP_CONNECTION_LIMIT, CYC_HTTP_CONNECTIONS_PER_ADDRESS_MAX, NULL},
      {MHD_OPTION_CONNECTION_MEMORY_LIMIT, CYC_HTTP_REQUEST_BYTES_MAX, NULL},
      {MHD_OPTION_NOTIFY_CONNECTION, (intptr_t)track, server},
      {certificate ? MHD_OPTION_HTTPS_MEM_CERT : MHD_OPTION_END, 0, (void *)certificate},
      {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)key},
      {MHD_OPTION_HTTPS_PRIORITIES, 0, "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"},
      {roots ? MHD_OPTION_HTTPS_MEM_TRUST : MHD_OPTION_END, 0, (void *)roots},
      {MHD_OPTION_END, 0, NULL},
  };
  unsigned flags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC |
                   (certificate ? MHD_USE_TLS : 0);
  server->daemon = MHD_start_daemon(flags, 0, NULL, NULL, serve, server, MHD_OPTION_ARRAY, options,
                                    MHD_OPTION_END);
  if (server->daemon) return server;
  // The library may have closed the socket, so closing it here could hit another file.
  free(server);
  return NULL;
}

void cyc_http_stop(cyc_http *server) {
  // Taken back first, so that the library does not shut down a socket that a successor shares.
  int listener = MHD_quiesce_daemon(server->daemon);
  MHD_stop_daemon(server->daemon);
  if (listener >= 0) close(listener);
  free(server);
}

#endif
