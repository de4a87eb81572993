// Package judge says which flows of a report need attention, and which have changed. It states figures, and guesses no
// cause. The terminal and the live page only lay its results out, so they agree.
package judge
