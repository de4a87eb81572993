// Package reconcile makes a server's local state of a stream match the stream's assignment in the meta group
// (jetstream/internal/meta). It also decides how a stream on disk is opened: at startup, after a failure, and on a
// standalone server, where no stream has an assignment.
//
// NextStep chooses the next step. It is a pure function of the assignment and the local state and keeps no history, so
// a step that was impossible or has failed is simply chosen again. Loop runs the steps, with backoff, until the local
// state matches the assignment, and records the reason for any remaining mismatch. The steps themselves are
// implemented in package catalog.
package reconcile
