// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const rootsFile = "etc/ssl/certs/ca-certificates.crt"

// rootCertificates returns the image's root certificates, which notifications and OIDC need. An image for one's own cluster gets this
// machine's. A release must not: every installation would trust the private CAs of whoever built it, and two builds would differ.
func rootCertificates(public bool) ([]byte, error) {
	if public {
		return publicRoots(), nil
	}
	roots, err := os.ReadFile(cmp.Or(os.Getenv("SSL_CERT_FILE"), "/"+rootsFile))
	if err != nil {
		return nil, fmt.Errorf("%w; install ca-certificates, or set SSL_CERT_FILE to a CA bundle", err)
	}
	return roots, nil
}

// publicRoots returns Mozilla's roots, in the version that go.mod pins. A PEM file cannot say that a root is distrusted for new
// certificates. Such roots stay, because servers still have certificates from before that date.
func publicRoots() []byte {
	var roots []byte
	for root := range bundle.Roots() {
		roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
	}
	return roots
}
