// Package reconcile brings what a server has of a stream in line with the stream's assignment in
// the meta group (jetstream/internal/meta).
//
// Next decides, and is a pure function of the assignment and the local state. It does not know what has
// changed, so a step that was impossible or failed is simply chosen again. Loop runs the steps until both
// match, with backoff, and keeps the reason while they do not. The steps themselves are in package jetstream.
package reconcile
