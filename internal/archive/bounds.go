// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// The API server does not limit the length of an owner reference's name or UID, or of most texts in a status.
const (
	// maxKey is the longest name of an object. PostgreSQL rejects an index entry above about 2,700 bytes.
	maxKey     = 253
	maxMessage = 4096
	// maxTime is a day before the year 10000, which JSON cannot express. One such time would fail a list for all namespaces.
	maxTime = 253402214400 - 1
)

// boundKey shortens a value that is indexed. Different values stay different.
func boundKey(value string) string {
	if len(value) <= maxKey {
		return value
	}
	sum := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s%x", clip(value, maxKey-32), sum[:16])
}

// clip shortens a text to at most limit bytes.
func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-3], "") + "..."
}

func storedTime(seconds int64) time.Time { return time.Unix(min(seconds, maxTime), 0) }
