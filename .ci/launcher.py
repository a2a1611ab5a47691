#!/usr/lib/corotui/bin/python3.15 -I
"""Start corotui with the bundled Python. The environment is not changed, because ssh, editors and hooks inherit it."""

import os
import ssl
import sys
from pathlib import Path

from corotui.__main__ import main

CA_FILES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian and Ubuntu
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # RHEL, Fedora and Amazon Linux
    "/etc/ssl/ca-bundle.pem",  # SLES
)
use_openssl_paths = ssl.SSLContext.set_default_verify_paths


def use_host_certificates(context: ssl.SSLContext) -> None:
    """Trust the certificate authorities of this machine. The bundled OpenSSL does not know where they are."""
    use_openssl_paths(context)  # reads SSL_CERT_FILE and SSL_CERT_DIR
    if "SSL_CERT_FILE" in os.environ:
        return
    for name in CA_FILES:
        if Path(name).is_file():
            context.load_verify_locations(name)
            return


ssl.SSLContext.set_default_verify_paths = use_host_certificates

if __name__ == "__main__":
    sys.exit(main())
