// Package tracepage renders the path of a traced message as a self-contained web page or as an SVG image. It shows
// the servers that the message passed through, each hop, and a timeline of events.
//
// The input is a [link.Node] tree. Server clocks may disagree, so timestamps are adjusted to avoid showing impossible
// times; see Clocks.
//
// Names, subjects and headers are untrusted text. The templates escape them, and SanitizeText removes characters that
// could affect how the surrounding text is displayed. The page allows only its own script and style, and loads no
// external resources.
package tracepage
