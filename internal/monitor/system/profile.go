package system

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/pprof"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// profileOptions are the parameters of a PROFILEZ request. Duration is the length of a CPU profile, in nanoseconds.
type profileOptions struct {
	Name     string        `json:"name"`
	Debug    int           `json:"debug"` // the debug argument of pprof.Profile.WriteTo
	Duration time.Duration `json:"duration"`
}

// maxCPUProfileDuration is the maximum duration of a CPU profile.
const maxCPUProfileDuration = 15 * time.Second

// profileResponse is the response to PROFILEZ: either a profile for "go tool pprof" or an error text.
type profileResponse struct {
	Profile []byte `json:"profile"`
	Error   string `json:"error"`
}

func newProfileResponse(text []byte, err error) profileResponse {
	if err != nil {
		return profileResponse{Error: err.Error()}
	}
	return profileResponse{Profile: text}
}

// profilez responds with a profile of the process, for "nats server request profile". A CPU profile runs for seconds,
// so another goroutine waits for it and sends the response. [M-17]
func (s *System) profilez(r *request) (any, error) {
	o, err := decodeOptions[profileOptions](r)
	if err != nil {
		return nil, err
	}
	if o.Name != "cpu" {
		return newProfileResponse(lookUpProfile(o)), nil
	}
	if o.Duration <= 0 || o.Duration > maxCPUProfileDuration {
		return newProfileResponse(nil, fmt.Errorf("Duration %v should be between 0s and %v", o.Duration, maxCPUProfileDuration)), nil
	}
	var text bytes.Buffer
	// StartCPUProfile fails if another CPU profile is in progress.
	if err := pprof.StartCPUProfile(&text); err != nil {
		return newProfileResponse(nil, err), nil
	}
	s.broker.Go("profile", func() {
		select {
		case <-time.After(o.Duration):
		case <-s.stop:
		}
		pprof.StopCPUProfile()
		s.jobs.Push(func(p *core.Publisher) {
			data := envelope{"server": s.serverInfoJSON(), "data": newProfileResponse(text.Bytes(), nil)}
			s.send(p, r.account, r.reply, r.acceptEncoding, nil, data)
		})
	})
	return nil, errNoResponse
}

// lookUpProfile returns a runtime/pprof profile that can be written immediately, such as "heap".
func lookUpProfile(o profileOptions) ([]byte, error) {
	if o.Name == "" {
		return nil, errors.New("Profile name not specified")
	}
	p := pprof.Lookup(o.Name)
	if p == nil {
		return nil, fmt.Errorf("Profile %q not found", o.Name)
	}
	var text bytes.Buffer
	err := p.WriteTo(&text, o.Debug)
	return text.Bytes(), err
}
