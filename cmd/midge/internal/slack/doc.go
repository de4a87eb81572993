// Package slack sets the timer slack of the process: how late the kernel may end a timed sleep, in
// order to wake several threads at once. It is for the midge command; an embedded server leaves the
// process of its host alone.
package slack
