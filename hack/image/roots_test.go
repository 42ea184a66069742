// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAPrivateImageHasTheRootsOfTheMachine(t *testing.T) {
	private := []byte("a private CA")
	file := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(file, private, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", file)
	if roots, err := rootCertificates(false); err != nil || !bytes.Equal(roots, private) {
		t.Errorf("a private image has the roots %.40q: %v", roots, err)
	}
	roots, err := rootCertificates(true)
	if err != nil || bytes.Contains(roots, private) || !x509.NewCertPool().AppendCertsFromPEM(roots) {
		t.Errorf("a release has the roots %.40q: %v", roots, err)
	}
}
