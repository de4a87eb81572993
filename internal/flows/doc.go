// Package flows says who talks to whom, and how well: the figures that each server counts for its own clients, and
// that add up across servers and over time.
package flows
