package wording

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// MaxListed is how many texts List shows.
const MaxListed = 5

// Count returns n followed by the noun in singular or plural, such as "1 server" or "3 servers".
func Count(n int, noun string) string { return CountIrregular(n, noun, noun+"s") }

// CountIrregular is like Count, for words whose plural is not formed by a final s.
func CountIrregular(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// CountThousands is like Count, with commas in the number, as in "1,204 messages".
func CountThousands[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Thousands(n) + " " + noun + "s"
}

// Thousands returns n, which is not negative, with commas, as in "1,204".
func Thousands[N int | uint64](n N) string { return humanize.Comma(int64(n)) }

// List joins the first few texts with commas, and counts the others.
func List(texts []string) string { return ListFunc(texts, func(s string) string { return s }) }

// ListFunc is like List, and passes each text that it shows through format.
func ListFunc(texts []string, format func(string) string) string {
	var shown []string
	for _, text := range texts[:min(len(texts), MaxListed)] {
		shown = append(shown, format(text))
	}
	list := strings.Join(shown, ", ")
	if n := len(texts) - len(shown); n > 0 {
		list += fmt.Sprintf(" and %d more", n)
	}
	return list
}

// JoinWithAnd joins parts as in a sentence: a, b and c.
func JoinWithAnd(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " and " + parts[len(parts)-1]
}
