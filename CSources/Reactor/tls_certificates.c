// Loading and reloading certificates, and checking the name in a server's.

#include "tls.h"

#include <arpa/inet.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>

// OpenSSL would free its locks at exit, under the reactor threads that still run. Only its first
// initialisation can turn that off.
__attribute__((constructor)) static void outlive_exit(void) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

struct cyc_tls {
  pthread_mutex_t lock;  // guards context, stamp and looked_at: several threads begin sessions
  SSL_CTX *context;
  uint64_t stamp;      // fingerprint of the loaded files
  time_t looked_at;
  char *certificate, *key, *roots;  // paths, or NULL
  uint32_t references;
  bool is_blank;   // has no certificate and trusts none
  bool is_mutual;  // renewed certificates must be valid for both clients and servers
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
  if (!tls->roots && !tls->is_blank) SSL_CTX_set_default_verify_paths(context);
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

SSL *cyc_tls_new_ssl(cyc_tls *tls) {
  pthread_mutex_lock(&tls->lock);
  time_t now = time(NULL);
  char error[1];  // discarded; cyc_tls_refresh reports errors
  if (now != tls->looked_at) refresh(tls, error, sizeof error);
  tls->looked_at = now;
  SSL *ssl = SSL_new(tls->context);
  pthread_mutex_unlock(&tls->lock);
  return ssl;
}

bool cyc_tls_has_certificates(const cyc_tls *tls) { return !tls->is_blank; }
bool cyc_tls_has_roots(const cyc_tls *tls) { return tls->roots != NULL; }

cyc_tls *cyc_tls_create(const char *certificate, const char *key, const char *roots, bool is_blank,
                        char *error, size_t capacity) {
  cyc_tls *tls = calloc(1, sizeof *tls);
  if (!tls) {
    snprintf(error, capacity, "out of memory for TLS");
    return NULL;
  }
  pthread_mutex_init(&tls->lock, NULL);
  tls->references = 1;
  tls->is_blank = is_blank;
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

// --------------------------------------------------------------------------------------- names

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

// Whether a certificate's name is a wildcard for the first label of `host`.
static bool is_wildcard_for(const ASN1_STRING *name, const char *host) {
  const char *pattern = (const char *)ASN1_STRING_get0_data(name), *domain = strchr(host, '.');
  return domain && domain != host && (size_t)ASN1_STRING_length(name) == 1 + strlen(domain) &&
         pattern[0] == '*' && strncasecmp(pattern + 1, domain, strlen(domain)) == 0;
}

// Overrides a mismatch of the name in two cases:
//   - a wildcard for a domain of one label, such as a Kubernetes service. OpenSSL wants two labels.
//   - the certificate has only addresses, and the peer's is one.
static int verify_name(int is_valid, X509_STORE_CTX *store) {
  if (is_valid || X509_STORE_CTX_get_error(store) != X509_V_ERR_HOSTNAME_MISMATCH) return is_valid;
  const cyc_session *s =
      cyc_session_of(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
  const char *host = X509_VERIFY_PARAM_get0_host(X509_STORE_CTX_get0_param(store), 0);
  X509 *certificate = X509_STORE_CTX_get0_cert(store);
  GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
  bool has_name = false, matches = false;
  for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
    const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
    if (name->type != GEN_DNS) continue;
    has_name = true;
    matches = matches || (host && is_wildcard_for(name->d.dNSName, host));
  }
  GENERAL_NAMES_free(names);
  if (!has_name && s->address_size > 0) {
    matches = X509_check_ip(certificate, s->address, s->address_size, 0) == 1;
  }
  if (matches) X509_STORE_CTX_set_error(store, X509_V_OK);
  return matches;
}

// Sets the name or IP that the peer's certificate must match. A Unix socket needs none.
bool cyc_tls_expect(SSL *ssl, const cyc_tls_use *use, const struct sockaddr_storage *peer) {
  cyc_session *s = cyc_session_of(ssl);
  if (use->or_address) s->address_size = copy_address(peer, s->address);
  SSL_set_verify(ssl, SSL_VERIFY_PEER, verify_name);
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
