// Package meter counts the flows of one connection: what its client sends, receives and consumes, and what becomes of
// the requests in both directions. Package core calls it on the hot path of message handling.
//
// A [Meter], its [Flow] values and [Requests] have no lock. The lock of the connection's outbound queue guards them,
// because a delivery has that lock anyway. A [Sampler] belongs to the read loop, and spares it that lock.
package meter
