// Package watchclient is the client of a watch. A Lease starts the watch on all servers, keeps it alive and records the
// gaps in its coverage. An Output prints the results, exports them and sums them up by path. [D-20] [D-23] [D-24]
package watchclient
