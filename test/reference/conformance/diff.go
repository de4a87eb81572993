package conformance

import (
	"slices"
	"strings"
)

// contextLines is how many equal lines are shown around a difference.
const contextLines = 3

// lineDiff returns a diff. Lines that are only in want begin with "-", and lines that are only in got with "+".
func lineDiff(want, got string) string {
	lines := markChangedLines(strings.Split(want, "\n"), strings.Split(got, "\n"))
	var shown []string
	for i, line := range lines {
		near := lines[max(0, i-contextLines):min(len(lines), i+contextLines+1)]
		if !slices.ContainsFunc(near, func(line string) bool { return line[0] != ' ' }) {
			line = "  ..."
		}
		if line != "  ..." || len(shown) == 0 || shown[len(shown)-1] != line {
			shown = append(shown, line)
		}
	}
	return strings.Join(shown, "\n")
}

// markChangedLines returns a line diff of a and b. Lines only in a are prefixed with "-", lines only in b with "+", and
// common lines with spaces.
func markChangedLines(a, b []string) (lines []string) {
	common := make([][]int, len(a)+1) // common[i][j] is the LCS length of a[i:] and b[j:]
	for i := range common {
		common[i] = make([]int, len(b)+1)
	}
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(a) || j < len(b); {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			lines = append(lines, "  "+a[i])
			i, j = i+1, j+1
		case j < len(b) && (i == len(a) || common[i][j+1] > common[i+1][j]):
			lines = append(lines, "+ "+b[j])
			j++
		default:
			lines = append(lines, "- "+a[i])
			i++
		}
	}
	return lines
}
