package conflang

// Pos is a place in a configuration file. Line counts from 1; the column, as in nats-server's messages, counts
// from 0 in the first line and from 1 in the others.
type Pos struct {
	File string
	Line int
	Col  int
}
