// Package demo is midge demo: a small NATS system in one process, and the scenarios that show a message on its way
// through it. It prints traces and explanations by running the commands of midge, which the caller supplies.
package demo
