// Package keeper keeps the flows of one server for a week, in memory and in a file.
//
// A Keeper takes what was counted at the end of each step, and at each query. Its steps end only while something
// happens. A finished step is kept in encoded form, one for each account. Steps are merged
// into longer ones as they age, and earlier if they would take too much room.
//
// Keeper.reportMu and Keeper.fileMu come before Keeper.mu, under which the locks of package core are taken.
// Keeper.timerMu is a leaf.
package keeper
