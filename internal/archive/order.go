// SPDX-License-Identifier: Apache-2.0

package archive

import "time"

// Order is a sort order of runs. Ties are sorted by Cursor.ID, in the same direction.
type Order string

// The orders.
const (
	Newest   Order = "" // the latest start first
	Oldest   Order = "oldest"
	Longest  Order = "longest"
	Shortest Order = "shortest"
)

// ParseOrder reads the name of an order, in which Newest is "newest" or empty. The result may not be valid.
func ParseOrder(name string) Order {
	if name == "newest" {
		return Newest
	}
	return Order(name)
}

// IsValid reports whether o is one of the orders.
func (o Order) IsValid() bool { return o == Newest || o == Oldest || o.byDuration() }

// Ascending reports whether the lowest Key comes first.
func (o Order) Ascending() bool { return o == Oldest || o == Shortest }

// Key returns the number by which a run is sorted.
func (o Order) Key(start, end time.Time) int64 {
	if o.byDuration() {
		return end.Unix() - start.Unix()
	}
	return start.Unix()
}

func (o Order) byDuration() bool { return o == Longest || o == Shortest }

// column returns the SQL for Key.
func (o Order) column() string {
	if o.byDuration() {
		return "finished - started"
	}
	return "started"
}

// indexes returns the index that has all runs in this order, and the one that has the runs of each bucket in it.
func (o Order) indexes() (all, byBucket string) {
	if o.byDuration() {
		return "runs_by_duration", "runs_by_bucket_duration"
	}
	return "runs_by_start", "runs_by_bucket"
}

// clause returns the ORDER BY clause. Without indexed, a sum keeps the planner from scanning an index that has this order.
func (o Order) clause(indexed bool) string {
	key, direction := o.column(), " DESC"
	if !indexed {
		key += " + 0"
	}
	if o.Ascending() {
		direction = ""
	}
	return " ORDER BY " + key + direction + ", runs.id" + direction
}

// addAfter selects the runs that follow a cursor. SQLite narrows an index on an expression only by the first condition.
func (o Order) addAfter(c *conditions, after Cursor) {
	comparison := "<"
	if o.Ascending() {
		comparison = ">"
	}
	if o.byDuration() {
		c.add("%s %s= %d", o.column(), comparison, after.Start)
	}
	c.add("(%s, id) %s (%d, %d)", o.column(), comparison, after.Start, after.ID)
}
