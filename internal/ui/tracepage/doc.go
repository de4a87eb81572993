// Package tracepage shows the path of a traced message as a web page in one file, and as a
// picture: the servers that it passed, each hop, and what happened when.
//
// It is made from a [link.Node] tree. The clocks of servers differ, and the page shows no
// impossible times: see clocks.
//
// Names, subjects and headers are untrusted text. The templates escape them, and Clean removes
// characters that could change the text around them. The page allows no script and no style
// but its own, and loads nothing.
package tracepage
