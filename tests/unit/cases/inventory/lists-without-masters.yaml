name: demo
master: [m]
slaves: [a]
defaults: 99
