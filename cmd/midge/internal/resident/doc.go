// Package resident removes the pages of the executable that only startup needed from the resident set of the process.
// Only the midge command uses this package; an embedded server must not change the mappings of the process that embeds it.
package resident
