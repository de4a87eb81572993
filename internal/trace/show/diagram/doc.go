// Package diagram computes the layout of a drawing made of boxes and links, such as the servers of a system and the
// hops of a message between them.
//
// Boxes are placed in a grid. Each box comes after the box that links to it, and the boxes of a group are placed
// together inside a frame. Links run in lanes, the gaps between rows and columns, so they never cross a box. A
// drawing runs from left to right if it fits into the available space that way. Otherwise it runs from top to bottom,
// in as many columns as fit.
//
// The package does not depend on servers or messages, and only computes coordinates; the caller does the rendering.
package diagram
