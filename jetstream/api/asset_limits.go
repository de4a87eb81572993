package api

import (
	"cmp"
	"time"
)

// AssetLimits are the limits on streams and consumers that the server applies in every account. Zero means the default.
// The fields must match the struct for the configuration's limits block, because the server converts that struct to
// this type. [J-125]
type AssetLimits struct {
	MaxAckPending             int
	MaxHAAssets               int           // maximum number of Raft groups on this server
	MaxRequestBatch           int           // maximum number of messages per pull request
	Duplicates                time.Duration // maximum duplicate window of a stream
	DefaultMaxConsumers       int           // consumer limit of a stream that does not set max_consumers
	MaxBatchInflightPerStream int           // maximum number of unfinished publish batches per stream
	MaxBatchInflightTotal     int           // maximum number of unfinished publish batches in total
	MaxBatchSize              int           // maximum number of messages per publish batch
	MaxBatchTimeout           time.Duration // how long a publish batch may wait for its next message
}

// Default values for AssetLimits. [J-125]
const (
	defaultMaxConsumers        = 1000
	defaultMaxBatchesPerStream = 50
	defaultMaxBatchesTotal     = 1000
	defaultMaxMsgsPerBatch     = 1000
	defaultBatchTimeout        = 10 * time.Second
)

// Complete fills in the default for each unset limit that has one.
func (l *AssetLimits) Complete() {
	for _, x := range []struct {
		v *int
		d int
	}{
		{&l.DefaultMaxConsumers, defaultMaxConsumers}, {&l.MaxBatchInflightPerStream, defaultMaxBatchesPerStream},
		{&l.MaxBatchInflightTotal, defaultMaxBatchesTotal}, {&l.MaxBatchSize, defaultMaxMsgsPerBatch},
	} {
		*x.v = cmp.Or(max(*x.v, 0), x.d)
	}
	l.MaxBatchTimeout = cmp.Or(l.MaxBatchTimeout, defaultBatchTimeout)
}
