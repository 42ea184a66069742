// SPDX-License-Identifier: Apache-2.0

// Package partialmeta requests only the metadata in responses to writes, which saves encoding and decoding time.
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

// OnlyMetadata is the Accept header for such a response. It also works for custom resources.
const OnlyMetadata = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

// Metadata sends a write and returns the metadata of the stored object. Errors are client-go's.
func Metadata(ctx context.Context, r *rest.Request) (*metav1.PartialObjectMetadata, error) {
	result := r.SetHeader("Accept", OnlyMetadata).Do(ctx)
	if err := result.Error(); err != nil { // unlike Raw's error, this one carries the API status
		return nil, err
	}
	body, err := result.Raw()
	if err != nil {
		return nil, err
	}
	// The body is a protobuf envelope, runtime.Unknown, behind a fixed prefix of four bytes.
	var envelope runtime.Unknown
	if !bytes.HasPrefix(body, []byte("k8s\x00")) {
		return nil, errors.New("decoding the API response: not protobuf")
	}
	if err := envelope.Unmarshal(body[4:]); err != nil {
		return nil, fmt.Errorf("decoding the API response: %w", err)
	}
	var m metav1.PartialObjectMetadata
	if err := m.Unmarshal(envelope.Raw); err != nil {
		return nil, fmt.Errorf("decoding the API response: %w", err)
	}
	return &m, nil
}
