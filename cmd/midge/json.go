package main

// This file has what --json means for all commands. [I-2]

import (
	"encoding/json"
	"io"
	"os"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/logging"
)

// jsonWriter escapes the JSON that is written to it. Each write must end at the end of a character.
type jsonWriter struct {
	to         io.Writer
	hasWritten bool
}

func (w *jsonWriter) Write(text []byte) (int, error) {
	w.hasWritten = true
	if _, err := w.to.Write(wording.EscapeJSON(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// jsonError is an error as --json prints it.
type jsonError struct {
	Error  string `json:"error"`
	Remedy string `json:"remedy,omitempty"`
}

// printJSONError prints an error in place of the result. After a result it goes to standard error, so that the output
// stays one document. It reports whether the user still needs the text, because the JSON has gone to a file or a pipe.
func (p *program) printJSONError(out *jsonWriter, text string, advice []string) (needsText bool) {
	if out.hasWritten {
		out = &jsonWriter{to: p.stderr}
	}
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	err := e.Encode(jsonError{text, strings.Join(advice, "\n")})
	return err != nil || (isTerminal(p.stderr) && !isTerminal(out.to))
}

func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && logging.IsTerminal(file)
}
