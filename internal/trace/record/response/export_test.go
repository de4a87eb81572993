package response

import "sync"

// Mutex returns the lock that all accounts share.
func (tr *Tracer) Mutex() *sync.Mutex { return &tr.mu }

const TraceReturnTime = traceReturnTime
