// Package search finds messages in one stream for midge find, and says what has become of them.
//
// A search goes in steps, one for each request, and keeps no state between them. A step reads the store on its caller's
// goroutine, as a direct get does. It needs the stream's goroutine only for moments: to learn the last committed
// sequence, and to ask the duplicate window and the consumers. [I-3] [I-20]
//
// selector.go decides which messages match, step.go reads them, and response.go describes them.
package search
