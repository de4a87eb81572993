package natsstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/klauspost/compress/s2"
)

// Cluster is the state of a nats-server cluster's meta group, as stored on one of its servers.
type Cluster struct {
	// Term and Index identify the newest entry of the meta log. When two servers are compared, the higher term
	// indicates the newer state. If the terms are equal, the higher index does.
	Term, Index uint64
	// Servers is the number of servers in the meta group.
	Servers int
	// Streams are the stream assignments.
	Streams map[Ref]*Assignment

	groups fs.FS // the directory with the logs of all Raft groups
	keys   Keys  // for decrypting the logs
}

// Assignment is a stream assignment in the meta group, with its consumers.
type Assignment struct {
	Listed
	Consumers map[string]Listed // by name
}

// Listed is what the meta group records about one stream or consumer: its creation time and its Raft group.
type Listed struct {
	// Created is the creation time, which is the same on all servers. It can differ from the time in a replica's own
	// files, because old releases store a different time with each replica.
	Created time.Time
	group   string // name of the stream's or consumer's Raft group
}

// metaEntry has the fields common to stream and consumer entries of nats-server's meta group.
type metaEntry struct {
	Created time.Time `json:"created"`
	Group   struct {
		Name string `json:"name"`
	} `json:"group"`
	Client struct {
		Account string `json:"acc"`
		Service string `json:"svc"`
	} `json:"client"`
}

// streamAssignment is a stream entry of the meta group.
type streamAssignment struct {
	metaEntry
	Stream struct {
		Name string `json:"name"`
	} `json:"stream"`
	Consumers []consumerAssignment // set only in a snapshot of the meta group
}

// consumerAssignment is a consumer entry of the meta group.
type consumerAssignment struct {
	metaEntry
	Name   string `json:"name"`
	Stream string `json:"stream"`
}

// Operation codes of the entries in the meta log. Entries with other codes concern only consumers, and are ignored.
const (
	streamAssigned   = 0
	consumerAssigned = 1
	streamRemoved    = 2
	consumerRemoved  = 3
	streamUpdated    = 11
)

// OpenCluster reads the meta group state from a nats-server's files. It returns nil if the server did not belong to a
// cluster. If the state cannot be read, it may return an error together with a Cluster that has no assignments.
func OpenCluster(root fs.FS, keys Keys) (*Cluster, error) {
	accounts, err := fs.ReadDir(root, ".")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, a := range accounts {
		dir := path.Join(a.Name(), groupsDir)
		if _, err := fs.Stat(root, path.Join(dir, metaGroup)); err != nil {
			// This is not the system account, which is the only one with a meta group directory.
			continue
		}
		groups, err := fs.Sub(root, dir)
		if err != nil {
			return nil, err
		}
		c := &Cluster{Streams: make(map[Ref]*Assignment), groups: groups, keys: keys}
		if err := c.readAssignments(); err != nil {
			clear(c.Streams)
			return c, fmt.Errorf("the meta group's assignments: %w", err)
		}
		return c, nil
	}
	return nil, nil
}

// readAssignments reads the meta group's snapshot, and applies the log entries after it.
func (c *Cluster) readAssignments() error {
	g, err := openGroupLog(c.groups, metaGroup, c.keys)
	if err != nil {
		return err
	}
	if len(g.snapshot) > 0 {
		text, err := decompressS2(g.snapshot)
		if err != nil {
			return err
		}
		var list []streamAssignment
		if err := json.Unmarshal(text, &list); err != nil {
			return err
		}
		for i := range list {
			c.recordStream(&list[i])
		}
	}
	if err := g.eachEntry(c.applyEntry); err != nil {
		return err
	}
	c.Servers = c.countServers()
	c.Term = g.term
	c.Index = g.index
	return nil
}

// applyEntry applies an entry of the meta log.
func (c *Cluster) applyEntry(entry []byte) error {
	text := json.NewDecoder(bytes.NewReader(entry[1:]))
	switch entry[0] {
	case streamAssigned, streamUpdated, streamRemoved:
		var a streamAssignment
		if err := text.Decode(&a); err != nil {
			return err
		}
		if entry[0] == streamRemoved {
			delete(c.Streams, a.streamRef(a.Stream.Name))
			return nil
		}
		c.recordStream(&a)
	case consumerAssigned, consumerRemoved:
		var a consumerAssignment
		if err := text.Decode(&a); err != nil {
			return err
		}
		if s := c.Streams[a.streamRef(a.Stream)]; s != nil && entry[0] == consumerRemoved {
			delete(s.Consumers, a.Name)
		} else if s != nil {
			s.Consumers[a.Name] = a.creationTimeAndGroup()
		}
	}
	return nil
}

// recordStream records a stream that was created or updated.
func (c *Cluster) recordStream(a *streamAssignment) {
	ref := a.streamRef(a.Stream.Name)
	s := c.Streams[ref]
	if s == nil || !s.Created.Equal(a.Created) {
		s = &Assignment{Consumers: make(map[string]Listed)}
		c.Streams[ref] = s
	}
	s.Listed = a.creationTimeAndGroup()
	for i := range a.Consumers {
		s.Consumers[a.Consumers[i].Name] = a.Consumers[i].creationTimeAndGroup()
	}
}

func (a *metaEntry) creationTimeAndGroup() Listed { return Listed{a.Created, a.Group.Name} }

// streamRef returns the Ref of a stream in the entry's account.
func (a *metaEntry) streamRef(stream string) Ref {
	return Ref{cmp.Or(a.Client.Service, a.Client.Account), stream}
}

// peersFile is the file that lists the members of a Raft group. It begins with the expected size of the group (4
// bytes) and the number of member names (4 bytes).
const peersFile = "peers.idx"

func (c *Cluster) countServers() int {
	b, err := readFile(c.groups, path.Join(metaGroup, peersFile), maxMetaBytes)
	if err != nil || len(b) < 4 {
		return 0
	}
	return int(min(binary.LittleEndian.Uint32(b), 1<<16))
}

// decompressS2 decompresses an S2 block.
func decompressS2(b []byte) ([]byte, error) {
	if n, err := s2.DecodedLen(b); err != nil || n > maxMetaBytes {
		return nil, errTooLarge
	}
	return s2.Decode(nil, b)
}
