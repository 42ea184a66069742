// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"strconv"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// PositionKey is the annotation that holds the Position of a waiting PodGroup.
const PositionKey = "drover.dev/queue-position"

// maxExactPosition bounds the writes that an admission causes, because every gang behind it moves up.
const maxExactPosition = 20

// Position is the place of a gang among those that wait in its queue. The next is 1, and one that does not queue has 0. Positions
// beyond maxExactPosition are rounded down to 21, 41, 81 and so on.
type Position int

// PositionOf returns the value of PositionKey, or 0.
func PositionOf(g *scheduling.PodGroup) Position {
	n, err := strconv.Atoi(g.Annotations[PositionKey])
	if err != nil || n < 0 || IsPlaced(g) {
		return 0
	}
	return Position(n)
}

// Text returns p as a value of PositionKey, or "" if it is 0.
func (p Position) Text() string {
	if p == 0 {
		return ""
	}
	return strconv.Itoa(int(p))
}

// String returns p for users: "3", "21 or later", or "" if it is 0.
func (p Position) String() string {
	if p > maxExactPosition {
		return p.Text() + " or later"
	}
	return p.Text()
}

// assignPosition gives e the next position in its queue, if it still waits after its turn in the cycle.
func (c *cycle) assignPosition(e *entry) {
	if e.parking || e.excluded || e.satisfied && !e.stuck || len(e.bound) > 0 {
		return
	}
	chain := c.inQueues.of(e)
	if chain == nil {
		return
	}
	q := chain[0]
	if q.queued++; q.queued <= maxExactPosition+1 || q.queued == 2*q.position-1 {
		q.position = q.queued
	}
	e.decided.Position = q.position
}
