// Package summary turns reports of flows into the figures, comparisons and names that people read.
package summary
