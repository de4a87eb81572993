package main

// The file of -json, from which a later run can resume.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
)

// savedRun is the content of the file.
type savedRun struct {
	Rounds         int                        `json:"rounds"`
	Scale          float64                    `json:"scale"`
	RepeatedRounds map[string]int             `json:"repeated_rounds"`
	Workloads      map[string]metricsByBinary `json:"workloads"`
}

func (c *command) saveJSON(results map[string]metricsByBinary) error {
	if c.jsonFile == "" {
		return nil
	}
	data, err := json.MarshalIndent(savedRun{c.rounds, c.scale, c.repeatedRounds, results}, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(c.jsonFile, append(data, '\n'), 0o644)
}

// loadJSON returns the results with which a run begins, and sets c.repeatedRounds. Both are empty unless it resumes
// another.
func (c *command) loadJSON() (map[string]metricsByBinary, error) {
	results := map[string]metricsByBinary{}
	c.repeatedRounds = map[string]int{}
	if !c.resumes {
		return results, nil
	}
	data, err := os.ReadFile(c.jsonFile)
	if errors.Is(err, fs.ErrNotExist) {
		return results, nil
	}
	if err != nil {
		return nil, err
	}
	var saved savedRun
	if err := json.Unmarshal(data, &saved); err != nil {
		return nil, fmt.Errorf("%s: %w", c.jsonFile, err)
	}
	if saved.Rounds != c.rounds || saved.Scale != c.scale { // the page's caption is for all rows
		return nil, fmt.Errorf("%s has %d rounds at scale %g; use the same, or remove the file", c.jsonFile, saved.Rounds, saved.Scale)
	}
	maps.Copy(results, saved.Workloads)
	maps.Copy(c.repeatedRounds, saved.RepeatedRounds)
	return results, nil
}
