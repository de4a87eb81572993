// Package conflang parses the configuration language of NATS: it turns a file, with its
// includes and variables, into a tree of values with their places in the file. Package
// conf gives the fields their meaning.
package conflang
