// Package authdiff compares whom midge and nats-server admit, what they permit, and what they show.
//
// A scenario starts servers and fills a table of cells with what it observes. It runs once with each program, and the
// two tables must be equal, except for the cells that a line of the table of differences describes.
// docs/design/testing.md says how to run and extend the comparison.
package authdiff
