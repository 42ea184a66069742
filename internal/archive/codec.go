// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"encoding/json"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// chunkSize is how much of a log one row holds, before compression.
const chunkSize = 1 << 20

// The constructors fail only for invalid options.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(chunkSize))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil)
		return d
	})
)

func encodeObject(obj any) ([]byte, error) {
	data, err := json.Marshal(obj)
	return encoder().EncodeAll(data, nil), err
}

func decodeObject(data []byte, into any) error {
	data, err := decoder().DecodeAll(data, nil)
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		return decodeError{err}
	}
	return nil
}

// decodeError means that a stored object is unreadable.
type decodeError struct{ error }

func (e decodeError) Unwrap() error { return e.error }
