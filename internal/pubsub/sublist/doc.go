// Package sublist indexes the subscriptions of an account by subject and finds those that match a published subject.
//
// It is built on three ideas:
//
//   - Most subscriptions have literal subjects, and these are stored in one hash map. An inbox
//     subscription costs a map slot and a leaf of three machine words, and finding it takes one
//     lookup, however many tokens the subject has.
//   - Wildcard patterns are looked up in a second hash map by their literal prefix, the tokens
//     before the first wildcard. Only the rest of the pattern is stored in a token tree. A plain
//     token tree needs a dependent memory access per token, which with 100,000 patterns in use
//     accounts for most of the time of a match.
//   - Results are immutable, so callers may retain them. Each leaf caches its own Result and builds
//     it on first use. A subject that matches only one leaf therefore needs no allocation, and
//     300,000 subscriptions that receive no messages need no Results at all.
//
// Each publisher can put its own Cache in front of the index. A Cache takes no lock. It is not notified of changes,
// but detects stale results by comparing version counters: see Sublist.version.
//
// The package does not deal with connections or permissions. The account that owns the index chooses the subscription
// type T and coordinates any other state that must change together with the index. A single mutex, the mu field of
// [Sublist], guards the whole index, and no other lock is acquired while it is held.
package sublist
