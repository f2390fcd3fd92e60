package import ArgumentParser

/// The options `--secret-file` and `--insecure` of a process that serves.
package struct SecretOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Authenticate and encrypt the cluster's connections with the secret in this file, as made by \
      'openssl rand -hex 32'. (default: $CYCLADES_SECRET_FILE)
      """, valueName: "file"))
  package var secretFile: String?

  @Flag(
    help: """
      Serve other machines without a secret, a certificate or a password, and use plaintext with \
      those that have none. (default: $CYCLADES_INSECURE)
      """)
  package var insecure = false

  package init() {}
}
