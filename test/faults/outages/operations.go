package outages

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// StepDown makes the leader of each stream step down, and then the meta leader. The connection sys is in the system
// account.
func StepDown(app, sys *nats.Conn) error {
	for _, stream := range Streams {
		if err := Ask(app, "$JS.API.STREAM.LEADER.STEPDOWN."+stream, nil); err != nil {
			return err
		}
	}
	return Ask(sys, "$JS.API.META.LEADER.STEPDOWN", nil)
}

// Ask sends a request to the JetStream API, and returns the error in its response.
func Ask(nc *nats.Conn, subject string, body []byte) error {
	var response struct{ Error *jetstream.APIError }
	m, err := nc.Request(subject, body, 2*responseTimeout)
	if err == nil {
		err = json.Unmarshal(m.Data, &response)
	}
	if err == nil && response.Error != nil {
		err = response.Error
	}
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	return nil
}

// Scale sets the number of replicas of each stream. It does not wait for new replicas to catch up.
func Scale(app *nats.Conn, replicas int) error {
	return Update(app, Streams, func(config *jetstream.StreamConfig) { config.Replicas = replicas })
}

// Update changes the configuration of each of the streams.
func Update(app *nats.Conn, streams []string, change func(*jetstream.StreamConfig)) error {
	js, err := jetstream.New(app)
	if err != nil {
		return err
	}
	for _, name := range streams {
		err := retry(func() error {
			s, err := js.Stream(context.Background(), name)
			if err != nil {
				return err
			}
			config := s.CachedInfo().Config
			change(&config)
			_, err = js.UpdateStream(context.Background(), config)
			return err
		})
		if err != nil {
			return fmt.Errorf("update stream %s: %w", name, err)
		}
	}
	return nil
}

// retry calls f until it succeeds, at most 20 times.
func retry(f func() error) error {
	err := f()
	for n := 1; err != nil && n < 20; n++ {
		time.Sleep(500 * time.Millisecond)
		err = f()
	}
	return err
}
