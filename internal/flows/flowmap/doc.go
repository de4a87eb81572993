// Package flowmap draws the flows of a report as a map, for the live page and for midge flows --html.
//
// Each application and each stream is one box, and the lines are those of the report. The package judges nothing: all
// colour comes from the findings that it is given. Positions depend on names, lines and findings, never on rates, so
// the map of a running system stands still.
//
// Names and subjects are untrusted. They are sanitized, and reach the markup only through html/template.
package flowmap
