package api

import (
	"cmp"
	"time"
)

// AssetLimits are the server-wide limits on streams and consumers, which apply in every account. Zero means the
// default. The fields match the limits block of the server's configuration, so that the server can convert between
// the two types. [J-125]
type AssetLimits struct {
	MaxAckPending             int
	MaxHAAssets               int
	MaxRequestBatch           int // maximum number of messages per pull request
	Duplicates                time.Duration
	DefaultMaxConsumers       int // for a stream without max_consumers
	MaxBatchInflightPerStream int
	MaxBatchInflightTotal     int
	MaxBatchSize              int // maximum number of messages per publish batch
	MaxBatchTimeout           time.Duration
}

// Default values for AssetLimits. [J-125]
const (
	defaultMaxConsumers   = 1000
	defaultBatchPerStream = 50
	defaultBatchTotal     = 1000
	defaultBatchMsgs      = 1000
	defaultBatchTimeout   = 10 * time.Second
)

// Complete fills in the default for each unset limit that has one.
func (l *AssetLimits) Complete() {
	for _, x := range []struct {
		v *int
		d int
	}{
		{&l.DefaultMaxConsumers, defaultMaxConsumers}, {&l.MaxBatchInflightPerStream, defaultBatchPerStream},
		{&l.MaxBatchInflightTotal, defaultBatchTotal}, {&l.MaxBatchSize, defaultBatchMsgs},
	} {
		*x.v = cmp.Or(max(*x.v, 0), x.d)
	}
	l.MaxBatchTimeout = cmp.Or(l.MaxBatchTimeout, defaultBatchTimeout)
}
