// Package slack sets the timer slack of the process. Timer slack is how late the kernel may end a timed sleep in
// order to wake several threads at once. Only the midge command uses this package; an embedded server must not change
// the settings of the process that embeds it.
package slack
