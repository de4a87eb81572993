// Package display formats counts and untrusted names for a terminal.
package display
