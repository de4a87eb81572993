package resolver

import "sync"

// Memory holds tokens as long as the server runs. The zero Memory is empty, and ready.
type Memory struct {
	mu     sync.RWMutex // guards the field below
	tokens map[string]string
}

// Load returns an account's token, or ErrUnknown.
func (m *Memory) Load(id string) (string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if t, ok := m.tokens[id]; ok {
		return t, nil
	}
	return "", ErrUnknown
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

// Store is Save under the name that is used by programs which fill a resolver themselves.
func (m *Memory) Store(id, token string) error { return m.Save(id, token) }

// Remove forgets an account's token.
func (m *Memory) Remove(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.tokens, id)
}
