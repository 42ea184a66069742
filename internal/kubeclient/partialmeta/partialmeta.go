// SPDX-License-Identifier: Apache-2.0

// Package partialmeta reads the answers to writes for no more than the metadata: the rest is known, and costs both sides time.
package partialmeta

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
)

// OnlyMetadata is the media type (Accept) of such an answer. The API server has it for objects of any kind, those of custom kinds included.
const OnlyMetadata = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

// Metadata carries a write out and returns the metadata of what is stored then. Errors are those of client-go.
func Metadata(ctx context.Context, r *rest.Request) (*metav1.PartialObjectMetadata, error) {
	result := r.SetHeader("Accept", OnlyMetadata).Do(ctx)
	if err := result.Error(); err != nil { // unlike that of Raw it carries what the API server has said
		return nil, err
	}
	body, err := result.Raw()
	if err != nil {
		return nil, err
	}
	// The body is a protobuf envelope, runtime.Unknown, behind a fixed prefix of four bytes.
	var envelope runtime.Unknown
	if !bytes.HasPrefix(body, []byte("k8s\x00")) {
		return nil, errors.New("reading the answer of the API server: it is not in protobuf")
	}
	if err := envelope.Unmarshal(body[4:]); err != nil {
		return nil, fmt.Errorf("reading the answer of the API server: %w", err)
	}
	var m metav1.PartialObjectMetadata
	if err := m.Unmarshal(envelope.Raw); err != nil {
		return nil, fmt.Errorf("reading the answer of the API server: %w", err)
	}
	return &m, nil
}
