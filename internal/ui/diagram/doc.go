// Package diagram places boxes that are linked with one another on a drawing, such as the
// servers of a system and the hops of a message between them.
//
// Boxes stand in a grid. A box comes after the box that leads to it, and the boxes of a group stand together
// in a frame. Links run in the lanes between rows and columns, so none of them crosses a box. A drawing goes
// from left to right where it fits into the space that there is, otherwise from top to bottom in as many
// columns as fit.
//
// The package knows nothing of servers and messages, and draws nothing itself.
package diagram
