// SPDX-License-Identifier: Apache-2.0

package jobflow

// InOrder returns entries such that each comes after those that it depends on, and otherwise in their own order. Those of a cycle come
// last.
func InOrder(entries []Entry) []Entry {
	var out []Entry
	placed := map[string]bool{}
	for len(out) < len(entries) {
		before := len(out)
		for _, e := range entries {
			if !placed[e.Name] && allPlaced(e.After, placed) {
				placed[e.Name] = true
				out = append(out, e)
			}
		}
		if len(out) > before {
			continue
		}
		for _, e := range entries {
			if !placed[e.Name] {
				out = append(out, e)
			}
		}
	}
	return out
}

func allPlaced(names []string, placed map[string]bool) bool {
	for _, name := range names {
		if !placed[name] {
			return false
		}
	}
	return true
}
