package vfs

// NoRoom is the former name of IsNoSpace.
//
// Deprecated: Use IsNoSpace.
func NoRoom(err error) bool { return IsNoSpace(err) }

// Short is the former name of IsShortage.
//
// Deprecated: Use IsShortage.
func Short(err error) bool { return IsShortage(err) }
