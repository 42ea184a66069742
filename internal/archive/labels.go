// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	operator "k8s.io/apimachinery/pkg/selection"
)

// maxLabelWords limits the size of the query for a selector.
const maxLabelWords = 100

// LabelTerm is one requirement of a label selector: a run has one of the words or, if Negated, none of them. See labelText for words.
type LabelTerm struct {
	Words   []string
	Negated bool
}

// labelText returns the column labels of a run: the words KEY and KEY=VALUE for each label, with a space on both sides of each.
func labelText(set map[string]string) string {
	var text strings.Builder
	text.WriteString(" ")
	for _, key := range slices.Sorted(maps.Keys(set)) {
		text.WriteString(labelWord(key) + " " + labelWord(key+"="+set[key]) + " ")
	}
	return text.String()
}

// labelWord writes "A" as "+a", because SQLite's index ignores case. It replaces the characters that no valid label has, so that a word
// is safe in a query, and bounds the length.
func labelWord(text string) string {
	const maxLabel = 317 + 1 + 63
	var word []byte
	for _, c := range []byte(text[:min(len(text), maxLabel)]) {
		switch {
		case 'A' <= c && c <= 'Z':
			word = append(word, '+', c-'A'+'a')
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', strings.IndexByte("-._/=", c) >= 0:
			word = append(word, c)
		default:
			word = append(word, '+', '+')
		}
	}
	return string(word)
}

// ParseLabels translates a label selector. The error is ErrUnsupported for a valid one that the archive cannot apply.
func ParseLabels(selector string) (terms []LabelTerm, err error) {
	requirements, err := labels.ParseToRequirements(selector)
	if err != nil {
		return nil, err
	}
	var words int
	for _, r := range requirements {
		var term LabelTerm
		switch op := r.Operator(); op {
		case operator.Exists, operator.DoesNotExist:
			term = LabelTerm{Words: []string{labelWord(r.Key())}, Negated: op == operator.DoesNotExist}
		case operator.GreaterThan, operator.LessThan:
			return nil, fmt.Errorf("%w: use =, !=, in, notin or ! instead of < and >", ErrUnsupported)
		default:
			term.Negated = op == operator.NotEquals || op == operator.NotIn
			for _, value := range r.ValuesUnsorted() {
				term.Words = append(term.Words, labelWord(r.Key()+"="+value))
			}
		}
		if words += len(term.Words); words > maxLabelWords {
			return nil, fmt.Errorf("%w: use at most %d values in a selector", ErrUnsupported, maxLabelWords)
		}
		terms = append(terms, term)
	}
	return terms, nil
}

func (s *selection) addLabelConditions() {
	for _, term := range s.labels {
		var anyOf []string
		for _, word := range term.Words {
			anyOf = append(anyOf, fmt.Sprintf("%s(labels, ' %s ') > 0", s.Contains, word))
		}
		not := ""
		if term.Negated {
			not = "NOT "
		}
		s.where.add("%s(%s)", not, strings.Join(anyOf, " OR "))
	}
}
