// Package wording turns values into text for people. It makes the text of strangers safe to show, formats counts and
// durations, and finds the word that was meant.
//
// Users read and parse what the tools print, so the formats here are stable. Choose one of them before you add another.
package wording
