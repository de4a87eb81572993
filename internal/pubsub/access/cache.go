package access

// This file is on the hot path of message handling.

// Cache remembers the results of publish permission checks by subject, so that the rules are not searched for each
// message. It holds the results for one Permissions value at a time.
type Cache struct {
	permissions *Permissions
	allowed     map[string]bool
}

// maxCachedSubjects is the number of cached subjects at which the cache is cleared.
const maxCachedSubjects = 1024

// MayPublish returns p.MayPublish(subj), from the cache if possible. p must not be nil.
func (c *Cache) MayPublish(p *Permissions, subj []byte) bool {
	if c.permissions != p || len(c.allowed) >= maxCachedSubjects {
		c.permissions = p
		c.allowed = make(map[string]bool)
	}
	ok, known := c.allowed[string(subj)]
	if !known {
		ok = p.MayPublish(subj)
		c.allowed[string(subj)] = ok
	}
	return ok
}
