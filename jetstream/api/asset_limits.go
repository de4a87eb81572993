package api

import (
	"cmp"
	"time"
)

// AssetLimits are those of streams and consumers, whatever their account. Zero means the
// default. The fields are those of the configuration's block, so that the server can
// convert one to the other. [J-125]
type AssetLimits struct {
	MaxAckPending             int
	MaxHAAssets               int
	MaxRequestBatch           int // messages that one pull may ask for
	Duplicates                time.Duration
	DefaultMaxConsumers       int // for a stream without max_consumers
	MaxBatchInflightPerStream int
	MaxBatchInflightTotal     int
	MaxBatchSize              int // messages of one batch
	MaxBatchTimeout           time.Duration
}

// Defaults of the limits block. [J-125]
const (
	defaultMaxConsumers   = 1000
	defaultBatchPerStream = 50
	defaultBatchTotal     = 1000
	defaultBatchMsgs      = 1000
	defaultBatchTimeout   = 10 * time.Second
)

// Complete sets the defaults.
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
