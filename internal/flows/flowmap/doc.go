// Package flowmap draws the flows of a report as a map, for the live page and for midge flows --html.
//
// Messages run from left to right: from the applications that send, through subjects and streams, to the applications
// and consumers that receive. An application that does both appears on both sides. So the picture has fixed columns
// and no cycles, and needs no general layout of graphs. Positions depend on names and links alone, never on figures, so
// the map of a running system stands still.
//
// Names and subjects are untrusted. They are sanitized, and reach the markup only through html/template.
package flowmap
