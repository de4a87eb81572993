package assets

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// bucketConfig describes a key-value bucket or an object store, with the JSON keys that client libraries use.
type bucketConfig struct {
	Bucket       string            `json:"bucket"`
	Description  string            `json:"description"`
	History      int64             `json:"history"`
	TTL          time.Duration     `json:"ttl"`
	MaxAge       time.Duration     `json:"max_age"` // the name of TTL for object stores
	MarkerTTL    time.Duration     `json:"limit_marker_ttl"`
	MaxValueSize int32             `json:"max_value_size"`
	MaxBytes     int64             `json:"max_bytes"`
	Storage      api.Storage       `json:"storage"`
	Replicas     int               `json:"num_replicas"`
	Placement    *api.Placement    `json:"placement"`
	RePublish    *api.RePublish    `json:"republish"`
	Compression  bool              `json:"compression"`
	Metadata     map[string]string `json:"metadata"`
}

// maxHistory is the largest number of values that a bucket keeps for a key.
const maxHistory = 64

var bucketName = regexp.MustCompile(`^[a-zA-Z0-9_-]+$`)

// addBucket converts a bucket or an object store to the stream that a client library would create for it.
func (p *parser) addBucket(o object, in scope) error {
	var b bucketConfig
	if _, err := o.decodeConfig(&b); err != nil {
		return fmt.Errorf("bucket: %w", err)
	}
	if !bucketName.MatchString(b.Bucket) {
		return fmt.Errorf("the bucket name %q must consist of letters, digits, _ and -", b.Bucket)
	}
	c := api.StreamConfig{
		Description: b.Description, MaxAge: cmp.Or(b.TTL, b.MaxAge), MaxBytes: b.MaxBytes, Storage: cmp.Or(b.Storage, api.FileStorage),
		Replicas: b.Replicas, Placement: b.Placement, RePublish: b.RePublish, Metadata: b.Metadata,
		Retention: api.LimitsRetention, Discard: api.DiscardNew, Compression: api.NoCompression, AllowRollup: true, AllowDirect: true,
	}
	if b.Compression {
		c.Compression = api.S2Compression
	}
	hasKeyValueOptions := b.History != 0 || b.MaxValueSize != 0 || b.MarkerTTL != 0
	switch {
	case in.list == objectStoreList && hasKeyValueOptions:
		return errors.New(`an object store has no "history", "max_value_size" or "limit_marker_ttl"`)
	case in.list == objectStoreList:
		c.Name, c.Subjects = "OBJ_"+b.Bucket, []string{"$O." + b.Bucket + ".C.>", "$O." + b.Bucket + ".M.>"}
	case b.History < 0 || b.History > maxHistory:
		return fmt.Errorf(`bucket %s: "history" must be between 1 and %d`, b.Bucket, maxHistory)
	default:
		c.Name, c.Subjects = "KV_"+b.Bucket, []string{"$KV." + b.Bucket + ".>"}
		c.MaxMsgsPerSubject = max(b.History, 1)
		c.MaxMsgSize = b.MaxValueSize
		c.DenyDelete = true
		c.AllowMsgTTL, c.SubjectDeleteMarkerTTL = b.MarkerTTL != 0, b.MarkerTTL
	}
	body, err := json.Marshal(c)
	p.streams = append(p.streams, Request{Account: in.account, Subject: createStreamPrefix + c.Name, Body: body})
	return err
}
