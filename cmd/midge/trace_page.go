package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/server"
)

// pageOutputFlags holds the file names given with --html and --svg, to which a trace is written.
type pageOutputFlags struct{ html, svg string }

func (f *pageOutputFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.html, "html", "", "also write the trace to a `file`, as a self-contained HTML page")
	flags.StringVar(&f.svg, "svg", "", "also write the trace to a `file`, as an SVG drawing")
}

// outputFiles returns the names of the output files that were requested.
func (f *pageOutputFlags) outputFiles() []string {
	return slices.DeleteFunc([]string{f.html, f.svg}, func(name string) bool { return name == "" })
}

// check returns an error if one of the output files cannot be written. Call it before publishing the message.
func (f *pageOutputFlags) check() error {
	for _, name := range f.outputFiles() {
		if err := checkOverwritable(name); err != nil {
			return err
		}
	}
	return nil
}

// checkOverwritable returns an error if the named file cannot or should not be overwritten. A file may be written if it
// does not exist, is empty, or contains a trace or a map written by midge.
func checkOverwritable(name string) error {
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Dir(name))
		return err
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // the file is only read, so the error does not matter
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() { // special files such as /dev/stdout are accepted
		return err
	}
	const first = 1024
	begin := make([]byte, first)
	n, err := io.ReadFull(file, begin)
	if n > 0 && !bytes.Contains(begin[:n], []byte(tracepage.Mark)) {
		return remedy.With(fmt.Errorf("%q exists and is no trace or map", name), "choose another name, or remove the file first")
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// write writes the trace to the requested HTML and SVG files. The explanation may be nil.
func (f *pageOutputFlags) write(r tracer.Request, s *tracer.Message, explanation *explain.Answer) error {
	report := &tracepage.Report{
		Root: s.Collector.Root(), Subject: r.Subject, Size: len(r.Payload), Delivered: r.Deliver, Published: s.Published,
		ReturnTimes: s.RoundTrips, NumUnlinked: len(s.Collector.Unlinked()), Explanation: explanation, Build: server.Build(),
	}
	if s.Response != nil {
		report.Response, report.Unseen = &s.Response.Response, s.Response.Unseen
	}
	if len(s.Life()) > 0 {
		report.Timeline = buildTimeline(s)
	}
	for _, out := range []struct {
		name  string
		write func(io.Writer, *tracepage.Report) error
	}{{f.html, tracepage.HTML}, {f.svg, tracepage.SVG}} {
		if out.name == "" {
			continue
		}
		var b bytes.Buffer
		if err := out.write(&b, report); err != nil {
			return remedy.With(fmt.Errorf("write %q: %w", out.name, err), "use --json instead")
		}
		if err := os.WriteFile(out.name, b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}
