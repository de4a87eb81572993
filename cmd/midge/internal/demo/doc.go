// Package demo is midge demo: a small shop in one process, and the scenarios that show its flows and its messages. It
// prints them by running the commands of midge, which the caller supplies.
package demo
