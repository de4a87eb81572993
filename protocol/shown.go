package protocol

// ShownUser returns the user name for logs, events and monitoring. It returns "" if the user name equals the secret
// token, as happens when a leafnode has a token in its URL. [L-5]
func (c *Connect) ShownUser() string {
	if c.User == c.Token {
		return ""
	}
	return c.User
}
