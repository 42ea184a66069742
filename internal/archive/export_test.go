// SPDX-License-Identifier: Apache-2.0

package archive

// SetScanLimit lets a test reach every query plan with few runs.
func (r *Reader) SetScanLimit(n int) { r.scanLimit = n }

// EncodeObject returns the stored form of an object.
func EncodeObject(obj any) []byte {
	data, _ := encodeObject(obj)
	return data
}
