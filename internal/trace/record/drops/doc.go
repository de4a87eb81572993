// Package drops counts the messages that a server has discarded, by account and reason, and keeps a history of them.
//
// Each account has a Ledger, which counts without a lock. A caller that has counted a message asks Ledger.Admit whether
// the rate limits allow a record of it, and only then builds the record. The records of all accounts share one History,
// which is bounded in memory, and which can pass them on to an Archive on disk. [I-30] [I-31] [I-32]
//
// The locks of this package are leaves.
package drops
