package server

import (
	"testing"
	"testing/synctest"
	"time"
)

// stuckExporter exports nothing, and takes all the time that it is given to close.
type stuckExporter struct{ SpanExporter }

func (stuckExporter) Prepare(*Options) (func() bool, error) { return func() bool { return false }, nil }

func (stuckExporter) Close(within time.Duration) { time.Sleep(within) }

// A shutdown waits 5 s for a collector that does not respond. [O-33]
func TestShutdownLimitsTheLastExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := NewServer(&Options{DontListen: true, NoSigs: true})
		if err != nil {
			t.Fatal(err)
		}
		s.ExportSpans(stuckExporter{})
		s.Start()
		began := time.Now()
		s.Shutdown()
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the shutdown took %v, want 5s", took)
		}
	})
}
