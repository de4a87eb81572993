package api

import (
	"crypto/sha256"
	"encoding/hex"
)

// A response shows the subjects and headers of a stream's messages only to a client that could also read them with
// STREAM.MSG.GET. [I-3]
//
// The stream's leader cannot know that: the client's permissions are on another server, and each import and leafnode on
// the way has rules of its own. So the client proves it. It first sends a STREAM.MSG.GET with PermitDigestHeader, which
// passes all those checks or never arrives. The leader then holds a permit for the one request that has this digest.
const (
	// PermitDigestHeader makes a STREAM.MSG.GET ask for a permit instead of a message. Its value is a PermitDigest.
	PermitDigestHeader = "Midge-Permit-Digest"
	// PermitNonceHeader holds the random text with which a request claims its permit.
	PermitNonceHeader = "Midge-Permit-Nonce"
)

// PermitDigest identifies the request to the subject name (without the API's prefix) with the given nonce and body.
// Somebody who sees the digest or the request on its way can therefore ask no other question with it.
func PermitDigest(nonce, name string, body []byte) string {
	sum := sha256.Sum256(append([]byte(nonce+"\n"+name+"\n"), body...))
	return hex.EncodeToString(sum[:])
}

// Disclosure is part of each response that can show the subjects and headers of messages.
type Disclosure struct {
	// Redacted is set if they are left out, because the request had no permit.
	Redacted bool `json:"redacted,omitempty"`
}

// IsRedacted returns d.Redacted.
func (d *Disclosure) IsRedacted() bool { return d.Redacted }
