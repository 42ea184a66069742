// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Filter selects runs. Zero fields select everything.
type Filter struct {
	UID                   types.UID
	UIDPrefix             string // only with Name
	Kind, Namespace, Name string
	Namespaces            []Namespace // nil: all; empty: none
	Search                string      // part of the name
	OwnerKind, OwnerName  string
	Outcome               Outcome
	Since                 time.Time // the earliest End
	Until                 time.Time // Start is before it
	DeletedOnly           bool
	Labels                string `json:",omitempty"` // a label selector; see ParseLabels

	Order Order  `json:",omitempty"` // of Reader.Runs
	After Cursor // the Cursor of the last run on the previous page
	Limit int
}

// Cursor is a position in a list of runs, for one Order. Unlike an offset, it stays valid while runs are added and removed. The zero
// value is the beginning.
type Cursor struct {
	Start int64 // the Key of the Order
	ID    int64 // grows in the order of recording
}

// String returns the text that ParseCursor reads.
func (c Cursor) String() string { return fmt.Sprintf("%d.%d", c.Start, c.ID) }

// ParseCursor reads the result of Cursor.String. The empty string is the beginning.
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	first, second, _ := strings.Cut(text, ".")
	start, startErr := strconv.ParseInt(first, 10, 64)
	id, idErr := strconv.ParseInt(second, 10, 64)
	if startErr != nil || idErr != nil {
		return Cursor{}, fmt.Errorf("cursor %q is invalid: use the value from the previous page", text)
	}
	return Cursor{start, id}, nil
}

// oneSeries reports whether f selects the runs of one owner.
func (f Filter) oneSeries() bool { return f.Namespace != "" && f.OwnerKind != "" && f.OwnerName != "" }

// conditions builds a WHERE clause. Numbers are written into it, so that any part can be used twice in a query.
type conditions struct {
	text string
	args []any
}

func (c *conditions) add(format string, numbers ...any) {
	c.text += " AND " + fmt.Sprintf(format, numbers...)
}

// param returns the placeholder of a new argument.
func (c *conditions) param(value string) string {
	c.args = append(c.args, value)
	return "$" + strconv.Itoa(len(c.args))
}

// equal adds nothing for an empty value.
func (c *conditions) equal(column, value string) {
	if value != "" {
		c.add("%s = %s", column, c.param(value))
	}
}

// idList returns numbers separated by commas. It begins with one that is no ID, because an SQL list cannot be empty.
func idList(ids []int64) string {
	text := []byte("-1")
	for _, id := range ids {
		text = strconv.AppendInt(append(text, ','), id, 10)
	}
	return string(text)
}
