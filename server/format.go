package server

import "fmt"

// printedName is what package fmt prints for a Server. It is embedded, so that its methods belong to Server as well as
// to *Server without copying the server. [E-10]
type printedName string

// String returns the server's name, as Name does.
func (n printedName) String() string { return string(n) }

// Format implements fmt.Formatter. Every verb formats the server's name, because the fields of a server lead to its
// secrets.
func (n printedName) Format(f fmt.State, verb rune) {
	fmt.Fprintf(f, fmt.FormatString(f, verb), string(n))
}
