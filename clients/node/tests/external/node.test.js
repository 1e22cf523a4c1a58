require('./define').defineTests(require('node:test'));
