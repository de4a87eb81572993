package resolver

import "sync"

// Memory holds tokens in memory for as long as the server runs. The zero value is empty and ready to use.
type Memory struct {
	mu     sync.RWMutex // guards the field below
	tokens map[string]string
}

// Load returns an account's token, or ErrUnknownAccount.
func (m *Memory) Load(id string) (string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if t, ok := m.tokens[id]; ok {
		return t, nil
	}
	return "", ErrUnknownAccount
}

// Save replaces an account's token.
func (m *Memory) Save(id, token string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tokens == nil {
		m.tokens = make(map[string]string)
	}
	m.tokens[id] = token
	return nil
}

// Store is an alias of Save, for programs that embed the server and add tokens to the resolver themselves.
func (m *Memory) Store(id, token string) error { return m.Save(id, token) }

// Remove deletes an account's token.
func (m *Memory) Remove(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.tokens, id)
}
