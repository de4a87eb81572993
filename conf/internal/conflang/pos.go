package conflang

// Pos is a position in a configuration file. Lines are numbered from 1. To match nats-server's error messages,
// columns are numbered from 0 on the first line and from 1 on all other lines.
type Pos struct {
	File string
	Line int
	Col  int
}
