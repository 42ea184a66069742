// SPDX-License-Identifier: Apache-2.0

// Package certs creates certificate authorities (CAs) and the certificates that they sign, for the standalone cluster and for the
// admission webhooks. Callers decide where to store them and when to renew them.
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"

	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
)

// clockSkew keeps a new certificate valid for a peer whose clock is behind.
const clockSkew = time.Hour

// KeyPair is a certificate and its private key.
type KeyPair struct {
	Cert *x509.Certificate
	Key  crypto.Signer
}

// NewCA returns a self-signed CA that is valid for ten years from now. It does not use cert.NewSelfSignedCACert, which takes the
// expiry from the wall clock and so cannot be tested with a fake one.
func NewCA(commonName string, now time.Time) (KeyPair, error) {
	return sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(10 * 365 * 24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}, nil)
}

// Issue returns a new key pair, signed by the CA p, with the subject, alternative names and usages of cfg. It expires after lifetime,
// or with the CA if that is earlier.
func (p KeyPair) Issue(cfg cert.Config, now time.Time, lifetime time.Duration) (KeyPair, error) {
	return sign(&x509.Certificate{
		Subject:  pkix.Name{CommonName: cfg.CommonName, Organization: cfg.Organization},
		DNSNames: cfg.AltNames.DNSNames, IPAddresses: cfg.AltNames.IPs,
		NotBefore: now.Add(-clockSkew), NotAfter: now.Add(min(lifetime, p.Cert.NotAfter.Sub(now))),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: cfg.Usages,
	}, &p)
}

// sign generates a key and its certificate, which is self-signed if ca is nil.
func sign(template *x509.Certificate, ca *KeyPair) (KeyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return KeyPair{}, fmt.Errorf("generating the key of %s: %w", template.Subject, err)
	}
	if ca == nil {
		ca = &KeyPair{Cert: template, Key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Cert, key.Public(), ca.Key)
	if err != nil {
		return KeyPair{}, fmt.Errorf("signing the certificate of %s: %w", template.Subject, err)
	}
	signed, err := x509.ParseCertificate(der)
	return KeyPair{Cert: signed, Key: key}, err
}

// PEM encodes the certificate and the key.
func (p KeyPair) PEM() (certPEM, keyPEM []byte, err error) {
	if certPEM, err = cert.EncodeCertificates(p.Cert); err != nil {
		return nil, nil, err
	}
	keyPEM, err = keyutil.MarshalPrivateKeyToPEM(p.Key)
	return certPEM, keyPEM, err
}
