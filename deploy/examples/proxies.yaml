# A snapshot file for the activator and the autoscaler on one machine. See docs/tutorials/proxies.md.
revisions:
- name: default/app
  fallback: true
  containerConcurrency: 2
  scale: {max: 3, window: 10s, targetBurstCapacity: 3}
  pods:
  # - {name: pod-1, address: 'localhost:8021'}
  # - {name: pod-2, address: 'localhost:8022'}
  # - {name: pod-3, address: 'localhost:8023'}
...
